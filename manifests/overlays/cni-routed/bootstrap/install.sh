#!/bin/sh
# Installs or upgrades noverlay-frr.service on this node, from images that containerd has, and waits for a BGP route.
#
#   install.sh [FRR_IMAGE FRR_AGENT_IMAGE]
#
# The service gets a copy of the images, because the kubelet may delete unused ones.
set -eu
root=/opt/noverlay/frr
file=/etc/noverlay/bootstrap.yaml
die() { echo "install.sh: $*" >&2; exit 1; }

[ $# != 0 ] || set -- localhost/noverlay/frr:latest localhost/noverlay/frr-agent:latest
[ $# = 2 ] || die "usage: install.sh [FRR_IMAGE FRR_AGENT_IMAGE]"
[ "$(id -u)" = 0 ] || die "must run as root"
[ -f $file ] || die "$file does not exist; see the example next to this script"
! systemctl --quiet is-active frr || die "the host runs its own FRR; stop and disable frr.service"
# The pods cannot read other users' files, and this one may contain passwords.
chown root $file
chmod 600 $file

rm -rf $root.new $root.old
mkdir -p $root.new
# The daemons need the /etc/group of their own image.
for image in "$2" "$1"; do
    mount=$(mktemp -d)
    ctr -n k8s.io images mount "$image" "$mount" >/dev/null || die "cannot mount $image; import it first"
    copied=true
    cp -a "$mount/." $root.new || copied=false
    ctr -n k8s.io images unmount --rm "$mount" >/dev/null
    rmdir "$mount"
    $copied || die "cannot copy $image to $root.new"
done

# Ubuntu's AppArmor profile confines any bfdd by its path, and does not know the file that keeps BFD sessions up.
profile=/etc/apparmor.d/bfdd
if [ -f $profile ] && ! grep -qs bfd-paused /etc/apparmor.d/local/bfdd; then
    echo '/{,var/}run/frr/bfd-paused rw,' >>/etc/apparmor.d/local/bfdd
    apparmor_parser --replace $profile || echo "install.sh: cannot reload $profile" >&2
fi

# The restart can interrupt the login that runs this script.
trap '' HUP
[ ! -e $root ] || mv $root $root.old
mv $root.new $root
cp "$(dirname "$0")/noverlay-frr.service" /etc/systemd/system
systemctl --quiet enable noverlay-frr
systemctl restart noverlay-frr
rm -rf $root.old
sync

# Such a node needs no BGP route.
only_advertises() {
    grep -q noverlay.io/api-server-address $file && [ -n "$(ip -4 route show default; ip -6 route show default)" ]
}
has_session() {
    nsenter --target "$(systemctl show --value -p MainPID noverlay-frr)" --mount --root \
        vtysh -d bgpd -c 'show bgp summary json' 2>/dev/null | grep -q '"Established"'
}
for _ in $(seq 60); do
    sleep 2
    systemctl --quiet is-active noverlay-frr || break
    if [ -n "$(ip -4 route show proto bgp; ip -6 route show proto bgp)" ]; then
        echo "noverlay-frr.service is running, and the node has BGP routes"
        exit 0
    elif only_advertises && has_session; then
        echo "noverlay-frr.service is running, and the node has a BGP session"
        exit 0
    fi
done
journalctl --unit noverlay-frr --lines 20 --no-pager >&2
die "the node has no BGP route; correct $file or the routers, and run this again"
