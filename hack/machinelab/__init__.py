"""Boots kubeadm machines and tests the overlays on them."""
