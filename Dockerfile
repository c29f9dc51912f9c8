# The images of hack/image, for pipelines that build with a container engine. The context is the folder of root file systems:
#
#   hack/image /tmp/images
#   docker build -f Dockerfile --target node-agent -t localhost/noverlay/node-agent /tmp/images/root
#
# Files and entry points are those of the OCI layout. Digests and the mode of /tmp differ, and the labels are missing.

FROM scratch AS cluster-manager
COPY cluster-manager/ /
ENV PATH=/usr/sbin:/usr/bin
WORKDIR /
ENTRYPOINT ["cluster-manager"]

FROM scratch AS node-agent
COPY node-agent/ /
ENV PATH=/usr/sbin:/usr/bin
WORKDIR /
ENTRYPOINT ["node-agent"]

FROM scratch AS frr-agent
COPY frr-agent/ /
ENV PATH=/usr/sbin:/usr/bin
WORKDIR /
ENTRYPOINT ["frr-agent"]

FROM scratch AS node-setup
COPY node-setup/ /
ENV PATH=/usr/sbin:/usr/bin
WORKDIR /
ENTRYPOINT ["node-setup"]

FROM scratch AS openvswitch
COPY openvswitch/ /
ENV PATH=/usr/sbin:/usr/bin
WORKDIR /
ENTRYPOINT ["node-setup"]

FROM scratch AS ovn
COPY ovn/ /
ENV PATH=/usr/sbin:/usr/bin
WORKDIR /
ENTRYPOINT ["node-setup"]

FROM scratch AS frr
COPY frr/ /
ENV PATH=/usr/sbin:/usr/bin
WORKDIR /
ENTRYPOINT ["node-setup"]
