# shellcheck shell=bash disable=SC2154
# The part of hack/tools that builds other projects' network programs from their Go modules. hack/tools sources it.

module_dir() { echo "$cache/tools/$1-$(sha256sum <"$here/tools.d/$1/go.sum" | cut -c1-8)"; }

# Debian's builds need its C library, which the nodes may lack.
install_cni_plugins() {
    local module=github.com/containernetworking/plugins/plugins path source
    mkdir -p "$dir"
    prepare_go loopback portmap
    build loopback cni-plugins "$module/main/loopback" ""
    build portmap cni-plugins "$module/meta/portmap" ""
    CGO_ENABLED=0 go -C "$here/tools.d/cni-plugins" list -deps -f '{{with .Module}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}' tool | sort -u |
        while read -r path source; do
            printf '\n%s\n\n' "$path"
            find "$source" -maxdepth 1 -regex '.*/\(LICENSE\|NOTICE\)[^/]*' -print0 | sort -z | xargs -0 cat
        done >"$work/copyright"
    mv "$work/copyright" "$dir"
}

cni_plugins() {
    dir=$(module_dir cni-plugins)
    once "$dir/copyright" -- install_cni_plugins >&2
    echo "$dir"
}

install_flannel() {
    mkdir -p "$dir"
    prepare_go flanneld
    local module=github.com/flannel-io/flannel copy=$work/flannel
    go -C "$here/tools.d/flannel" mod download "$module"
    cp -r --no-preserve=mode "$(go -C "$here/tools.d/flannel" list -m -f '{{.Dir}}' "$module")" "$copy"
    cp "$copy/Documentation/kube-flannel.yml" "$dir"
    # These backends need a cloud's SDK, or cgo.
    sed -i '/backend\/tencentvpc"/d; /backend\/udp"/d' "$copy/main.go"
    build flanneld flannel . "" -C "$copy" build '-gcflags=all=-l -dwarf=false'
}

install_kube_proxy() {
    mkdir -p "$dir"
    if from_conda_kubernetes kubernetes-node; then take kube-proxy "$work/conda/bin/kube-proxy" conda-forge; fi
    [ ! -x "$dir/kube-proxy" ] || return 0
    prepare_kubernetes_go kube-proxy
    cp "$here/tools.d/$kubernetes_module"/go.{mod,sum} "$work"
    go -C "$work" get "k8s.io/kubernetes/cmd/kube-proxy@$kubernetes"
    build kube-proxy "$kubernetes_module" k8s.io/kubernetes/cmd/kube-proxy "$(version_flags)" -C "$work" build
}

flannel_tools() {
    dir=$(module_dir flannel)-$kubernetes
    once "$dir/flanneld" -- install_flannel >&2
    kube_proxy
}

kube_proxy() {
    dir=$(module_dir flannel)-$kubernetes
    once "$dir/kube-proxy" -- install_kube_proxy >&2
    echo "$dir"
}
