"""States an image's licenses and where its sources are. `xtask images` runs it for each image."""
