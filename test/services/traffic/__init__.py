"""Sends packets through the Services of a running lab. See `__main__.py`."""
