# shellcheck shell=bash disable=SC2154
# The part of hack/tools that builds the conformance suite of network-policy-api. hack/tools sources it.
#
# $policy_dir/policy.test  the suite
# $policy_dir/tests.txt    the names of its tests
# $policy_dir/crd.yaml     the experimental CRD of ClusterNetworkPolicy

policy_module=sigs.k8s.io/network-policy-api
policy_version=v0.2.0
policy_dir=$kubelets_dir/policy-$(cat "$here"/tools.d/policy-suite.* | sha256sum | cut -c1-8)

# The suite has no options for its image or for a kernel without SCTP. With SKIP_SCTP set, it omits its SCTP probes.
patch_policy_suite() {
    local helpers=$1/utils/kubernetes
    sed -i -e 's|registry.k8s.io/e2e-test-images/agnhost:.*|lab/agnhost:2.56|' \
        -e 's|"/agnhost porter"|"/agnhost porter; exec sleep inf"|' "$1/base/manifests.yaml"
    sed -i '/^func PokeServer(/a if protocol == "sctp" && skipSCTP { t.Log("skipped an SCTP probe"); return }' "$helpers/helper.go"
    printf '%s\n' 'package kubernetes' 'import "os"' 'var skipSCTP = os.Getenv("SKIP_SCTP") != ""' >"$helpers/sctp.go"
}

# It is built with the libraries of the default Kubernetes version, which its controller-runtime matches.
install_policy_suite() {
    local dir=$policy_dir base=$here/tools.d/kubernetes copy=$work/suite
    prepare_go policy.test
    mkdir -p "$dir"
    cp "$base/go.mod" "$work"
    cat "$base/go.sum" "$here/tools.d/policy-suite.sum" >"$work/go.sum"
    go -C "$work" mod download "$policy_module@$policy_version"
    cp -r --no-preserve=mode "$GOMODCACHE/$policy_module@$policy_version" "$copy"
    printf '%s\n' "module $policy_module" 'go 1.24.0' 'require sigs.k8s.io/controller-runtime v0.22.1' >"$copy/go.mod"
    go -C "$work" mod edit -require "$policy_module@$policy_version" -replace "$policy_module=$copy" \
        -require github.com/evanphx/json-patch/v5@v5.9.11
    patch_policy_suite "$copy/conformance"
    sed -n 's/^\s*ShortName: *"\(.*\)",$/\1/p' "$copy"/conformance/tests/*.go >"$dir/tests.txt"
    cp "$copy"/config/crd/experimental/*_clusternetworkpolicies.yaml "$dir/crd.yaml"
    build policy.test kubernetes "$policy_module/conformance" "" \
        test -c -vet=off -modfile="$work/go.mod" '-gcflags=all=-l -dwarf=false'
}

policy_suite_tools() {
    once "$policy_dir/policy.test" -- install_policy_suite
}
