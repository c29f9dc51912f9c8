# shellcheck shell=bash disable=SC2154
# The part of hack/tools that serves `hack/lab up --kubelets` and hack/conformance. hack/tools sources it.
#
# $kubelets_dir/bin          kubelet, containerd, runc, the scheduler, the controller manager
# $kubelets_dir/cni          the standard CNI plugins that a kubeadm node has
# $kubelets_dir/images       archives that every node loads
# $kubelets_dir/conformance  e2e.test, ginkgo, and the images of the tests
#
# Images are assembled from Debian's packages and these programs. Nothing contacts a registry.

conda_coredns=1.8.4
kubernetes_programs=(kubelet kube-scheduler kube-controller-manager)
# Libraries of runc, and what the portmap plugin calls.
kubelet_packages=(libseccomp2 iptables)
# What the tests run inside their pods.
conformance_packages=(bind9-dnsutils curl iproute2 iputils-ping netcat-openbsd tcpdump wget)

kubelets_dir=$cache/tools/kubelets-$kubernetes_minor-$(cat "$here"/tools.d/{"$kubernetes_module",kubelets/coredns}/go.sum | sha256sum | cut -c1-8)
# Images are made again when this file changes.
images_stamp=.made-$(sha256sum <"${BASH_SOURCE[0]}" | cut -c1-8)

# Only unpacked: the packages would start a service, and conflict with Docker's containerd and with busybox.
install_runtime() {
    local debs=(containerd runc containernetworking-plugins busybox-static) file
    (cd "$work" && { apt-get download "${debs[@]}" || { apt-get update && apt-get download "${debs[@]}"; }; }) >"$work/apt.log" 2>&1 ||
        die "cannot download ${debs[*]}: $(tail -n 3 "$work/apt.log")"
    for file in "$work"/*.deb; do dpkg-deb --extract "$file" "$work/debs"; done
    for file in loopback portmap; do put "$work/debs/usr/lib/cni/$file" "$kubelets_dir/cni/$file"; done
    for file in busybox runc ctr containerd-shim-runc-v2 containerd; do
        put "$(find "$work/debs" -type f -path "*bin/$file")" "$kubelets_dir/bin/$file"
    done
    say "${debs[*]}: from Debian"
}

install_kubernetes_programs() {
    local dir=$kubelets_dir/bin name
    if from_conda_kubernetes kubernetes-server kubernetes-node; then
        for name in "${kubernetes_programs[@]}"; do take "$name" "$work/conda/bin/$name" conda-forge; done
    fi
    for name in "${kubernetes_programs[@]}"; do
        [ ! -x "$dir/$name" ] || continue
        prepare_kubernetes_go "$name"
        build "$name" "$kubernetes_module" "k8s.io/kubernetes/cmd/$name" "$(version_flags)"
    done
}

install_coredns() {
    local dir=$kubelets_dir/bin
    if from_conda "coredns=$conda_coredns" && "$work/conda/bin/coredns" -version >/dev/null 2>&1; then
        put "$work/conda/bin/coredns" "$dir/coredns"
        say "coredns: from conda-forge"
    else
        prepare_go coredns
        build coredns kubelets/coredns github.com/coredns/coredns ""
    fi
}

# Without inlining and debug information the compiler is much faster, and the tests mostly wait.
quick='-gcflags=all=-l -dwarf=false'

install_agnhost() {
    local dir=$kubelets_dir/conformance
    mkdir -p "$dir"
    prepare_kubernetes_go agnhost
    build agnhost "$kubernetes_module" k8s.io/kubernetes/test/images/agnhost "$(version_flags)" build "$quick"
}

install_test_programs() {
    local dir=$kubelets_dir/conformance
    prepare_kubernetes_go e2e.test
    build ginkgo "$kubernetes_module" github.com/onsi/ginkgo/v2/ginkgo "" build "$quick"
    build e2e.test "$kubernetes_module" k8s.io/kubernetes/test/e2e "$(version_flags)" test -c -vet=off "$quick"
}

# add_program ROOT FILE PATH: copies a program to PATH in a root file system, with its shared libraries.
add_program() {
    local library
    install -D -m 755 "$2" "$1$3"
    for library in $(ldd "$2" 2>/dev/null | grep -o '/[^ ]*' || true); do
        install -D -m 755 "$library" "$1$library"
    done
}

# busybox_root ROOT: a root file system with busybox and all its commands.
busybox_root() {
    local command
    add_program "$1" "$kubelets_dir/bin/busybox" /bin/busybox
    for command in $("$1/bin/busybox" --list); do
        [ "$command" = busybox ] || ln -s busybox "$1/bin/$command"
    done
    install -d -m 1777 "$1/tmp"
    install -d "$1/etc" "$1/root"
    printf '%s\n' root:x:0:0::/root:/bin/sh nobody:x:65534:65534::/:/bin/false >"$1/etc/passwd"
    printf '%s\n' root:x:0: nogroup:x:65534: >"$1/etc/group"
}

# pack ARCHIVE ROOT NAME CONFIG [NAME CONFIG]...: writes a Docker archive of images that share one layer.
# CONFIG is a list of members of the image's JSON configuration.
pack() {
    local archive=$1 root=$2 parts=$2.parts digest manifest=
    shift 2
    mkdir -p "$parts" "${archive%/*}"
    tar -C "$root" --sort=name --mtime=@0 --owner=0 --group=0 -cf "$parts/layer.tar" .
    digest=$(sha256sum "$parts/layer.tar" | cut -c1-64)
    while [ $# -gt 0 ]; do
        printf '{"os": "linux", "architecture": "%s", "config": {"Env": ["PATH=/usr/bin:/bin"], %s}, "rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]}}' \
            "$(dpkg --print-architecture)" "$2" "$digest" >"$parts/$#.json"
        manifest+="${manifest:+, }{\"Config\": \"$#.json\", \"RepoTags\": [\"$1\"], \"Layers\": [\"layer.tar\"]}"
        shift 2
    done
    printf '[%s]' "$manifest" >"$parts/manifest.json"
    (cd "$parts" && tar -cf "$archive.new" -- *)
    mv "$archive.new" "$archive"
}

make_lab_images() {
    local images=$kubelets_dir/images
    busybox_root "$work/toolbox"
    pack "$images/toolbox.tar" "$work/toolbox" \
        lab/toolbox:latest '"Cmd": ["sh"]' \
        lab/pause:latest '"Entrypoint": ["sleep", "inf"]'
    add_program "$work/coredns" "$kubelets_dir/bin/coredns" /coredns
    pack "$images/coredns.tar" "$work/coredns" lab/coredns:latest '"Entrypoint": ["/coredns"]'
    touch "$images/$images_stamp"
}

# test_image_config IMAGE: what an image of the tests runs by default.
test_image_config() {
    case $1 in
    agnhost:*) echo '"Entrypoint": ["/agnhost"], "Cmd": ["pause"]' ;;
    pause:*) echo '"Entrypoint": ["/agnhost", "pause"]' ;;
    nginx:*) echo '"Cmd": ["/agnhost", "test-webserver"]' ;;
    *) echo '"Cmd": ["sh"]' ;;
    esac
}

# The names and tags are those that e2e.test asks for when hack/conformance maps its repositories to lab/.
# The suites of network-policy-api and OVN-Kubernetes ask for those of the default version.
make_test_images() {
    local dir=$kubelets_dir/conformance root=$work/tests program library image images=()
    busybox_root "$root"
    # Debian's busybox shell prefers its own commands to those in the PATH, and the tests need the real nc and wget.
    rm "$root/bin/sh" "$root/bin/nc" "$root/bin/wget"
    add_program "$root" /bin/dash /bin/sh
    add_program "$root" /bin/bash /bin/bash
    add_program "$root" /bin/nc.openbsd /usr/bin/nc
    for program in dig nslookup curl getent wget; do add_program "$root" "/usr/bin/$program" "/usr/bin/$program"; done
    for program in ip ping tcpdump timeout; do add_program "$root" "$(command -v "$program")" "/usr/bin/$program"; done
    # OVN-Kubernetes' tests depend on the messages and option syntax of a recent curl.
    if from_conda --with-dependencies 'curl>=8.14'; then
        install -m 755 "$work/conda/bin/curl" "$root/usr/bin/curl"
        for library in $(ldd "$work/conda/bin/curl" | grep -o '/[^ ]*'); do
            [[ $library == "$work"/* ]] || { install -D -m 755 "$library" "$root$library"; continue; }
            install -D -m 755 "$library" "$root/usr/lib/${library##*/}"
        done
    fi
    echo tcpdump:x:100:65534::/:/bin/false >>"$root/etc/passwd"
    add_program "$root" "$dir/agnhost" /agnhost
    ln -s /agnhost "$root/usr/bin/agnhost"
    add_program "$root" "$kubelets_dir/bin/coredns" /coredns
    mkdir "$root/uploads"
    echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
    openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=localhost \
        -keyout "$root/localhost.key" -out "$root/localhost.crt" 2>/dev/null
    chmod 644 "$root/localhost.key"
    while read -r image; do
        images+=("lab/$image" "$(test_image_config "$image")")
    done < <(sort -u "$here"/tools.d/{kubernetes,"$kubernetes_module"}/images.txt)
    pack "$dir/images.tar" "$root" "${images[@]}"
    touch "$dir/$images_stamp"
}

kubelet_tools() {
    ensure_packages "${kubelet_packages[@]}"
    once "$kubelets_dir/bin/containerd" -- install_runtime
    once "${kubernetes_programs[@]/#/$kubelets_dir/bin/}" -- install_kubernetes_programs
    once "$kubelets_dir/bin/coredns" -- install_coredns
    once "$kubelets_dir/images/$images_stamp" -- make_lab_images
}

test_images() {
    kubelet_tools
    ensure_packages "${conformance_packages[@]}"
    once "$kubelets_dir/conformance/agnhost" -- install_agnhost
    once "$kubelets_dir/conformance/$images_stamp" -- make_test_images
}

conformance_tools() {
    test_images
    once "$kubelets_dir"/conformance/{ginkgo,e2e.test} -- install_test_programs
}
