# Build this with hack/site. Paths are relative to the repository: see hack/site_hooks.py.
site_name: noverlay
site_description: Kubernetes pod networking with OVN and BGP, without tunnels
site_dir: target/site
use_directory_urls: false
hooks: [hack/site_hooks.py]
watch: [README.md, CHANGELOG.md, CONTRIBUTING.md]
extra_css: [docs/site.css]
theme:
  name: material
  # Readers' browsers load nothing from other hosts.
  font: false
  features: [content.code.copy, navigation.footer, navigation.sections, navigation.tabs, search.highlight]
markdown_extensions:
- sane_lists
- pymdownx.highlight
- pymdownx.superfences
- toc:
    permalink: true
    # The same anchors as on GitHub.
    slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
not_in_nav: |
  /docs/decisions/0*
  /docs/reference/README.md
  /manifests/overlays/cni-routed/bootstrap/
  /manifests/overlays/standalone/README.md
nav:
- Overview:
  - Quick start: README.md
  - docs/how-it-works.md
  - docs/concepts.md
  - docs/limits.md
  - docs/compare.md
  - CHANGELOG.md
  - Results:
    - docs/measurements.md
    - docs/scale.md
    - docs/test-coverage.md
- Install:
  - Requirements and images: docs/install.md
  - Without OVN-Kubernetes:
    - New cluster: docs/install-new-cluster.md
    - Dual stack: docs/dual-stack.md
    - Other distributions: docs/distributions.md
    - From Flannel or Calico: docs/migrate-cni.md
    - Host firewalls: docs/hosts.md
    - What runs on a node: manifests/overlays/cni-routed/README.md
  - With OVN-Kubernetes:
    - docs/install-ovn-kubernetes.md
    - docs/with-ovn-kubernetes.md
    - docs/migration.md
  - Advanced:
    - cni: manifests/overlays/cni/README.md
    - standalone: docs/install-standalone.md
    - OpenShift: docs/install-openshift.md
- Guides:
  - docs/prepare.md
  - Routing:
    - docs/peering.md
    - docs/routers.md
    - docs/racks.md
    - docs/border-nodes.md
    - docs/layer2-routes.md
    - docs/transport.md
    - docs/guides.md
    - docs/examples/routing/README.md
  - Services and plugins:
    - docs/service-ranges.md
    - MetalLB: docs/metallb.md
    - docs/multus.md
    - docs/other-plugins.md
    - docs/api-server-address.md
  - Tenants and egress:
    - docs/user-networks.md
    - docs/evpn.md
    - docs/egress-ip.md
    - docs/egress-service.md
    - docs/egress-qos.md
  - Policies:
    - docs/admin-policies.md
    - docs/egress-firewall.md
    - docs/dns-names.md
    - Policy logs: docs/policy-logs.md
    - docs/encryption.md
- Operate:
  - docs/operations.md
  - docs/troubleshooting.md
  - docs/failures.md
  - docs/monitoring.md
  - docs/pod-ranges.md
  - docs/fast-path.md
- Reference:
  - docs/reference/configuration.md
  - docs/reference/api.md
  - docs/reference/status.md
  - docs/reference/annotations.md
  - docs/reference/metrics.md
  - docs/reference/cli.md
  - docs/reference/input.md
  - docs/reference/frr.md
  - docs/reference/datapath.md
  - docs/reference/pod-network.md
  - docs/reference/numbers.md
  - docs/reference/security.md
  - Security policy: SECURITY.md
- Contribute:
  - CONTRIBUTING.md
  - docs/development.md
  - docs/lanes.md
  - docs/machines.md
  - docs/ARCHITECTURE.md
  - docs/compatibility.md
  - docs/decisions/README.md
  - docs/STYLE.md
  - Source tree:
    - crates/README.md
    - test/README.md
    - fuzz/README.md
    - hack/README.md
