"""What a node-agent costs beside the imitation of OVN-Kubernetes; run by `hack/bench beside` with the lab's program and a number of networks.

Rows of a pod (port, ACL, address) and of a Service come in one transaction, and go in the next.
"""
import atexit, json, os, socket, subprocess, sys, time, uuid
program, networks = sys.argv[1], int(sys.argv[2])
def lab(words, text=""):
    done = subprocess.run([program, "--name", "beside", *words.split()], input=text, text=True, stdout=subprocess.PIPE)
    if done.returncode:
        sys.exit(f"bench: lab {words[:80]}:\n{done.stdout}")
    return done.stdout
atexit.register(lab, "down")
# Its status may be that a report is only coming yet; what counts is the next command's.
subprocess.run([program, *"--name beside up --adopt --nodes 2 --no-prove --wait 240 --profile compat".split()], stdout=sys.stderr)
lab("prove --only 5")
folder = "/run/noverlay-lab/beside"
path, process = f"{folder}/n1/ovs/ovnnb_db.sock", json.load(open(f"{folder}/pids/n1.node-agent.json"))["pid"]
SECONDS, RATE = 60, 100
server = socket.socket(socket.AF_UNIX)
server.connect(path)
decoder, held = json.JSONDecoder(), ""
def ask(method, params):
    global held
    server.sendall(json.dumps({"id": 1, "method": method, "params": params}).encode())
    while True:
        try:
            reply, end = decoder.raw_decode(held)
        except ValueError:
            held += server.recv(1 << 20).decode() or sys.exit("bench: ovsdb-server has closed the connection")
            continue
        held = held[end:].lstrip()
        if reply.get("method") == "echo":
            server.sendall(json.dumps({"id": reply["id"], "result": reply["params"], "error": None}).encode())
            continue
        assert not reply["error"] and not any((one or {}).get("error") for one in reply["result"]), reply
        return reply["result"]
def processor():
    fields = open(f"/proc/{process}/stat").read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
def resident():
    return next(int(line.split()[1]) / 1024 for line in open(f"/proc/{process}/status") if line.startswith("VmRSS"))
def add(number):
    row, name = uuid.uuid4().hex, f"bench_pod-{number}"
    ip = f"10.128.0.{200 + number % 50}"
    ids = ["map", [["pod", "true"], ["namespace", "bench"]]]
    return [
        {"op": "insert", "table": "Logical_Switch_Port", "uuid-name": "p" + row, "row": {"name": name, "addresses": f"0a:58:0a:80:00:01 {ip}", "external_ids": ids}},
        {"op": "insert", "table": "ACL", "uuid-name": "a" + row, "row": {"priority": 1001, "direction": "to-lport", "action": "drop", "match": f"ip4.dst == {ip}", "external_ids": ids}},
        {"op": "mutate", "table": "Logical_Switch", "where": [["name", "==", "n1"]], "mutations": [["ports", "insert", ["named-uuid", "p" + row]], ["acls", "insert", ["named-uuid", "a" + row]]]},
        {"op": "insert", "table": "Address_Set", "row": {"name": f"bench_{number}", "addresses": ip, "external_ids": ids}},
        {"op": "insert", "table": "Load_Balancer", "row": {"name": f"bench_{number}", "vips": ["map", [[f"172.31.77.77:{1000 + number}", f"{ip}:80"]]], "external_ids": ids}},
    ]
def remove(number, port, acl):
    return [
        {"op": "mutate", "table": "Logical_Switch", "where": [["name", "==", "n1"]], "mutations": [["ports", "delete", ["uuid", port]], ["acls", "delete", ["uuid", acl]]]},
        {"op": "delete", "table": "Address_Set", "where": [["name", "==", f"bench_{number}"]]},
        {"op": "delete", "table": "Load_Balancer", "where": [["name", "==", f"bench_{number}"]]},
    ]
def writes():
    """The agent's transactions, by their comments in the database's file."""
    return open(f"{folder}/n1/ovs/ovnnb.db").read().count('"_comment":"noverlay ')
def minute(name, work):
    before, began, written = processor(), time.monotonic(), writes()
    done = work(began)
    took = time.monotonic() - began
    spent = processor() - before
    print(f"{name:40} {done / took:6.1f} transactions a second  {spent / took * 100:5.2f} % of a core  {resident():6.1f} MiB resident  {writes() - written} writes", flush=True)
def create(items):
    made = lab("kubectl create --validate=false -o jsonpath={.metadata.uid}, -f -", json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    return made.split(",")
def annotate(node, key, change):
    value = json.loads(json.loads(lab(f"kubectl get --raw /api/v1/nodes/{node}"))["metadata"]["annotations"][key])
    change(value)
    lab(f"kubectl annotate --overwrite node {node} {key}={json.dumps(value, separators=(',', ':'))}")
def adopt():
    """Of each network what the agent of n1 looks for, as OVN-Kubernetes names it, a ready peer, and a route to it; no pods."""
    for node, daemon in ("n2", "node-agent"), ("n1", "ovnkube-imitation"), ("n2", "ovnkube-imitation"):
        lab(f"daemon end {node} {daemon}")
    each = [(number, f"net{number}", f"cluster_udn_net{number}", f"10.{149 + number}") for number in range(1, networks + 1)]
    lab("exec n1 ip -batch -", "".join(f"""link add {name} up type vrf table {2000 + number}
        link add ovn-k8s-mp{number} master {name} up type dummy
        address add {net}.0.2/24 dev ovn-k8s-mp{number}
        route add {net}.1.0/24 via 172.30.0.2 dev br-ex onlink proto bgp table {2000 + number}\n""" for number, name, _, net in each))
    lab("exec n1 ovn-nbctl " + "".join(f"""
        -- --id=@n{number} create nat type=snat external_ip=169.254.0.{10 + 2 * number} logical_ip={net}.0.0/24 logical_port=rtos-{network}_n1
        -- --id=@r{number} create logical_router_static_route ip_prefix={net}.1.0/24 nexthop=100.88.0.3 external_ids:ic-node=n2
        -- create logical_router name={network}_ovn_cluster_router nat=@n{number} static_routes=@r{number}
        -- lrp-add {network}_ovn_cluster_router rtos-{network}_n1 0a:58:00:00:00:01 {net}.0.1/24
        -- ls-add {network}_n1 -- lsp-add {network}_n1 k8s-{network}_n1 -- set logical_switch_port k8s-{network}_n1 addresses={net}.0.2""" for number, _, network, net in each))
    subnets = lambda third: {network: [f"{net}.{third}.0/24"] for _, _, network, net in each}
    for third, node in enumerate(["n1", "n2"]):
        annotate(node, "k8s.ovn.org/node-subnets", lambda value: value.update(subnets(third)))
    annotate("n2", "noverlay.io/underlay-ready", lambda value: value["networks"].update(subnets(1)))
    kind = {"apiVersion": "k8s.ovn.org/v1", "kind": "ClusterUserDefinedNetwork"}
    asked = {"noverlay.io/no-overlay": '{"outboundSNAT":"Enabled","routing":"Unmanaged"}'}
    create([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for _, name, _, _ in each])
    uids = create([{**kind, "metadata": {"name": name, "annotations": asked}, "spec": {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
        "network": {"topology": "Layer3", "layer3": {"role": "Primary", "subnets": [{"cidr": f"{net}.0.0/16", "hostSubnet": 24}]}}}}
        for _, name, _, net in each])
    attachments = [{"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition", "metadata": {
        "name": name, "namespace": name, "labels": {"k8s.ovn.org/user-defined-network": ""},
        "annotations": {"k8s.ovn.org/network-id": str(number), "k8s.ovn.org/network-name": network},
        "ownerReferences": [{**kind, "name": name, "uid": uid, "controller": True}]},
        "spec": {"config": json.dumps({"cniVersion": "1.1.0", "type": "ovn-k8s-cni-overlay", "name": network, "netAttachDefName": f"{name}/{name}",
            "topology": "layer3", "role": "primary", "subnets": f"{net}.0.0/16/24", "joinSubnet": "100.65.0.0/16"})}}
        for (number, name, network, net), uid in zip(each, uids)]
    def come(began):
        create(attachments)
        wanted = {subnet for subnet, in subnets(1).values()}
        while time.monotonic() - began < 300:
            sets = ask("transact", ["OVN_Northbound", {"op": "select", "table": "Address_Set", "where": []}])[0]["rows"]
            if wanted <= {str(row["addresses"]) for row in sets if row["name"].startswith("noverlay_routed_")}:
                print(f"{networks} networks are past the tunnels after {time.monotonic() - began:.0f} s")
                return 0
            time.sleep(3)
        sys.exit("not all networks are past the tunnels:\n" + lab("kubectl get noderoutes n1 -o yaml")[:3000])
    minute("the networks come", come)
def quiet(began):
    time.sleep(SECONDS)
    return 0
def busy(began):
    done, late = 0, 0
    while time.monotonic() - began < SECONDS:
        rows = ask("transact", ["OVN_Northbound", *add(done)])
        remaining = began + (done + 1) / RATE - time.monotonic()
        time.sleep(max(0, remaining))
        ask("transact", ["OVN_Northbound", *remove(done, rows[0]["uuid"][1], rows[1]["uuid"][1])])
        done += 2
        time.sleep(max(0, began + done / RATE - time.monotonic()))
    return done
if networks:
    adopt()
time.sleep(20)
minute("nothing changes", quiet)
minute("pods and Services come and go", busy)
minute("nothing changes", quiet)
print("load", open("/proc/loadavg").read().split()[0])
