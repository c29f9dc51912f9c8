"""The last part of hack/install: a real Prometheus, set up as docs/monitoring.md says for a cluster without its operator.

In: a folder to write to, the number of pods, the situation, and on standard input the page's scrape_configs; the current folder is the release's.
"""
import json
import os
import re
import subprocess
import sys
import textwrap
import time
import urllib.parse
import urllib.request

work, pods, situation = sys.argv[1], int(sys.argv[2]), sys.argv[3]
# Panels without data: no route is refused, and beside OVN-Kubernetes no frr-agent is scraped.
expected = ["Not imported, by reason"]
if situation == "beside":
    expected += ["Sessions", "Prefixes", "Time out of sync", "Reloads", "Reload duration", "Conflicts"]
overlay = "manifests/overlays/monitoring"


def ask(path, **words):
    with urllib.request.urlopen(f"http://127.0.0.1:9090/api/v1/{path}?{urllib.parse.urlencode(words)}") as answer:
        return json.load(answer)["data"]


def query(expression):
    return ask("query", query=re.sub(r'"\$(network|node)"', '".*"', expression))["result"]


def complaint():
    try:
        targets = {target["scrapeUrl"]: target["health"] for target in ask("targets")["activeTargets"]}
        rules = [rule for group in ask("rules")["groups"] for rule in group["rules"]]
    except OSError as error:
        return f"Prometheus: {error}"
    if list(targets.values()) != ["up"] * pods:
        return f"{pods} targets are to be up: {targets}"
    wrong = [rule["name"] for rule in rules if rule["health"] != "ok" or rule.get("alerts")]
    if wrong or not rules:
        return f"rules that fail, or whose alerts are pending: {wrong}"
    print(f"{len(targets)} targets up, {len(rules)} rules, no alert")
    return None


# It runs outside of the cluster, so it needs a kubeconfig.
job = sys.stdin.read().split("\n", 1)[1].replace("role: pod", f"role: pod, kubeconfig_file: {os.environ['KUBECONFIG']}")
with open(f"{work}/prometheus.yaml", "w") as file:
    file.write("global: {scrape_interval: 5s, evaluation_interval: 5s}\nrule_files: [rules.yaml]\nscrape_configs:\n")
    file.writelines(job.replace("node-agent", daemon) for daemon in ("cluster-manager", "node-agent", "frr-agent"))
with open(f"{overlay}/rules.yaml") as source, open(f"{work}/rules.yaml", "w") as file:
    file.write(textwrap.dedent(source.read().split("\nspec:\n")[1]))
with open(f"{work}/prometheus.log", "w") as log:
    # It ends with the namespace of processes.
    subprocess.Popen(["prometheus", "--config.file=prometheus.yaml", "--storage.tsdb.path=series"], cwd=work, stdout=log, stderr=log)
# Rates need some samples.
time.sleep(30)
for _ in range(24):
    if not (wrong := complaint()):
        break
    print(f"waiting: {wrong}", flush=True)
    time.sleep(5)
else:
    sys.exit(wrong)

with open(f"{overlay}/dashboard.json") as file:
    panels = [panel for panel in json.load(file)["panels"] if panel.get("targets")]
empty = [panel["title"] for panel in panels if not any(query(target["expr"]) for target in panel["targets"])]
print(f"{len(panels) - len(empty)} of {len(panels)} panels have data; none: {empty}")
if empty != expected:
    sys.exit(f"expected without data: {expected}")
