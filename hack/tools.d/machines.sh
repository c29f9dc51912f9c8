# shellcheck shell=bash disable=SC2154
# The part of hack/tools that serves hack/machines. hack/tools sources it.

install_kubeadm() {
    local dir=$kubelets_dir/kubeadm
    if from_conda_kubernetes kubernetes-node && "$work/conda/bin/kubeadm" version >/dev/null 2>&1; then
        put "$work/conda/bin/kubeadm" "$dir/kubeadm"
        say "kubeadm: from conda-forge"
    else
        mkdir -p "$dir"
        prepare_kubernetes_go kubeadm
        build kubeadm "$kubernetes_module" k8s.io/kubernetes/cmd/kubeadm "$(version_flags)"
    fi
}

machine_tools() {
    ensure_packages mmdebstrap debian-archive-keyring dnsmasq-base e2fsprogs openssh-client binutils
    kubelet_tools
    once "$kubelets_dir/kubeadm/kubeadm" -- install_kubeadm
}
