# shellcheck shell=bash disable=SC2016,SC2034,SC2154
# The part of hack/tools that selects a Kubernetes version. hack/tools sources it.

# The default is prebuilt. The oldest and the newest that upstream supports are built from source.
# After you change one of these two, run `NOVERLAY_KUBERNETES=oldest hack/tools --update-kubernetes`, or the same with `newest`.
kubernetes_default=v1.34.4
kubernetes_oldest=v1.35.12
kubernetes_newest=v1.38.0-rc.0

minor_of() { [[ $1 =~ ^v([0-9]+\.[0-9]+)\. ]] && echo "${BASH_REMATCH[1]}"; }

# Sets the version, its module in hack/tools.d, and the module that etcd is built from.
select_kubernetes() {
    local default oldest newest
    default=$(minor_of "$kubernetes_default") oldest=$(minor_of "$kubernetes_oldest") newest=$(minor_of "$kubernetes_newest")
    case ${NOVERLAY_KUBERNETES:-$default} in
    "$default") kubernetes=$kubernetes_default kubernetes_module=kubernetes etcd_module=etcd ;;
    oldest | "$oldest") kubernetes=$kubernetes_oldest kubernetes_module=kubernetes-$oldest ;;
    newest | "$newest") kubernetes=$kubernetes_newest kubernetes_module=kubernetes-$newest ;;
    *) die "NOVERLAY_KUBERNETES is $NOVERLAY_KUBERNETES; allowed: $default, $oldest (or oldest), $newest (or newest)" ;;
    esac
    kubernetes_minor=v$(minor_of "$kubernetes")
    is_prebuilt && return
    etcd_module=$kubernetes_module
    # Its kube-apiserver would not match the other programs.
    unset KUBEBUILDER_ASSETS
}

is_prebuilt() { [ "$kubernetes" = "$kubernetes_default" ]; }

# The value of GOTOOLCHAIN: the installed Go if it is new enough, or else the one that upstream builds this version with.
# Go fetches and verifies a toolchain like any module.
kubernetes_toolchain() {
    local file=$here/tools.d/$kubernetes_module/go.mod
    if at_least "$(sed -n 's/^go //p' "$file")" "$(installed_go)"; then echo local; else sed -n 's/^toolchain //p; s/^go /go/p' "$file" | tail -n 1; fi
}

# prepare_kubernetes_go PROGRAM...: prepare_go for the selected module.
prepare_kubernetes_go() {
    prepare_go "$@"
    grep -qsE "k8s.io/kubernetes $kubernetes( |\$)" "$here/tools.d/$kubernetes_module/go.mod" ||
        die "hack/tools.d/$kubernetes_module/go.mod does not require $kubernetes; run NOVERLAY_KUBERNETES=${kubernetes_minor#v} hack/tools --update-kubernetes"
    GOTOOLCHAIN=$(kubernetes_toolchain)
}

# Writes go.mod, go.sum, and the names of the images that the network tests of e2e.test ask for.
update_kubernetes() {
    ! is_prebuilt || die "--update-kubernetes needs NOVERLAY_KUBERNETES=oldest or newest"
    local module=$here/tools.d/$kubernetes_module source
    prepare_go Kubernetes
    GOTOOLCHAIN=auto go -C / mod download "k8s.io/kubernetes@$kubernetes"
    source=$GOMODCACHE/k8s.io/kubernetes@$kubernetes
    mkdir -p "$module"
    rm -f "$module/go.sum"
    {
        echo '// Written by `hack/tools --update-kubernetes`. The replace lines are the staging modules of k8s.io/kubernetes.'
        echo 'module noverlay.invalid/tools/kubernetes'
        grep -E '^(go|godebug) ' "$source/go.mod"
        echo "toolchain go$(cat "$source/.go-version")"
        echo "require k8s.io/kubernetes $kubernetes"
        echo 'replace ('
        sed -n "s|^\s*\(k8s.io/[^ ]*\) => ./staging/.*|\1 => \1 v0${kubernetes#v1}|p" "$source/go.mod"
        printf '%s\n' ')' 'tool (' github.com/onsi/ginkgo/v2/ginkgo go.etcd.io/etcd/server/v3 k8s.io/kubernetes/test/images/agnhost \
            k8s.io/kubernetes/cmd/{kube-apiserver,kube-controller-manager,kube-proxy,kube-scheduler,kubeadm,kubectl,kubelet} ')'
    } >"$module/go.mod"
    prepare_kubernetes_go Kubernetes
    go -C "$module" mod tidy
    # Tidying drops what only another module's tests need.
    go -C "$module" list -mod=mod -deps -test k8s.io/kubernetes/test/e2e >/dev/null
    sed -nE 's/.*configs\[(Agnhost|BusyBox|GlibcDnsTesting|JessieDnsutils|Nginx|Pause)\] = .*"(.*)", "(.*)"\}$/\2:\3/p' \
        "$source/test/utils/image/manifest.go" >"$module/images.txt"
    say "wrote $module"
}
