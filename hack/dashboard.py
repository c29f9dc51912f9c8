"""The two halves of hack/dashboard: `collect LAB SECONDS FOLDER` reads the daemons' metrics, `draw DASHBOARD FOLDER FILE` draws panels."""

import glob
import html
import json
import os
import re
import subprocess
import sys
import time
import urllib.parse
import urllib.request

PACE = 5
PORT = 19090
DAEMONS = [("node-agent", "n*", 9101), ("frr-agent", "n*", 9102), ("cluster-manager", "underlay", 9103), ("cluster-manager", "underlay", 9104)]
COLORS = ["#3274d9", "#56a64b", "#e0752d", "#c4162a", "#8f3bb8", "#1f9e9e", "#b5a100", "#6d6d6d", "#d6336c", "#5b4a3f"]
COLUMN, ROW, GAP = 50, 26, 8


def scrape(lab, node, port):
    namespace = f"nvl-{lab}-{node}"
    words = ["ip", "netns", "exec", namespace, "curl", "-s", "-m", "2", f"http://127.0.0.1:{port}/metrics"]
    said = subprocess.run(words, capture_output=True, text=True)
    return said.stdout if said.returncode == 0 else None


def collect(lab, seconds, folder):
    """Samples with their times, as promtool reads them."""
    end = time.time() + seconds
    series = {}
    while time.time() < end:
        begun = time.time()
        nodes = sorted({os.path.basename(path).split(".")[0] for path in glob.glob(f"/run/noverlay-lab/{lab}/pids/n*.json")})
        for daemon, where, port in DAEMONS:
            for node in nodes if where == "n*" else [where]:
                text, now = scrape(lab, node, port), time.time()
                own = f'job="noverlay-system/{daemon}",instance="{node}:{port}",node="{node}"'
                series.setdefault(f"up{{{own}}}", []).append((now, "1" if text is not None else "0"))
                for line in (text or "").splitlines():
                    if line.startswith("#") or not line:
                        continue
                    name, value = line.rsplit(" ", 1)
                    name = f"{name[:-1]},{own}}}" if name.endswith("}") else f"{name}{{{own}}}"
                    series.setdefault(name, []).append((now, value))
        time.sleep(max(0, begun + PACE - time.time()))
    with open(f"{folder}/metrics", "w") as out:
        for name, samples in series.items():
            out.writelines(f"{name} {value} {at:.3f}\n" for at, value in samples)
        out.write("# EOF\n")
    times = [at for samples in series.values() for at, _ in samples]
    with open(f"{folder}/range", "w") as out:
        json.dump([min(times), max(times)], out)


class Prometheus:
    def __init__(self, folder):
        subprocess.run(["promtool", "tsdb", "create-blocks-from", "openmetrics", f"{folder}/metrics", f"{folder}/data"], check=True, stdout=sys.stderr)
        with open(f"{folder}/prometheus.yml", "w") as out:
            out.write("{}\n")
        words = ["prometheus", f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data", f"--web.listen-address=127.0.0.1:{PORT}"]
        words += ["--storage.tsdb.retention.time=10y", "--query.lookback-delta=15s"]
        self.process = subprocess.Popen(words, stderr=subprocess.DEVNULL)
        self.begin, self.end = json.load(open(f"{folder}/range"))
        for _ in range(100):
            if self.process.poll() is not None:
                raise SystemExit(f"dashboard: Prometheus ended with status {self.process.returncode}: is port {PORT} taken?")
            try:
                # One that is somebody else's has none of ours, or ours has ended meanwhile.
                if self.query("noverlay_ready") and self.process.poll() is None:
                    return
            except OSError:
                pass
            time.sleep(0.2)
        self.process.kill()
        raise SystemExit("dashboard: Prometheus does not answer")

    def query(self, expression):
        """Each series: its labels, and its values by time."""
        expression = re.sub(r'"\$(network|node)"', '".*"', expression)
        words = urllib.parse.urlencode({"query": expression, "start": self.begin + PACE, "end": self.end, "step": PACE})
        answer = json.load(urllib.request.urlopen(f"http://127.0.0.1:{PORT}/api/v1/query_range?{words}"))
        return [(one["metric"], [(float(at), float(value)) for at, value in one["values"]]) for one in answer["data"]["result"]]


def shown(value, unit):
    if unit == "bytes":
        return f"{value / 1048576:.3g} MiB"
    if unit == "s":
        return f"{value * 1000:.3g} ms" if abs(value) < 1 else f"{value:.3g} s"
    if unit == "percentunit":
        return f"{value * 100:.3g} %"
    return f"{value:.3g}"


def legend(form, labels):
    return re.sub(r"\{\{(\w+)\}\}", lambda found: labels.get(found[1], ""), form or "").strip()


def text(x, y, words, size=11, color="#333", anchor="start", weight="normal"):
    return f'<text x="{x:.1f}" y="{y:.1f}" font-size="{size}" fill="{color}" text-anchor="{anchor}" font-weight="{weight}">{html.escape(words)}</text>'


def graph(x, y, width, height, series, unit, begin, end):
    """Lines over time, with the least and the largest value at the side and a legend below."""
    legends = series[:6]
    bottom = y + height - 12 * ((len(legends) + 1) // 2) - 6
    top, left = y + 26, x + 52
    points = [value for _, values in series for _, value in values if value == value]
    if not points:
        return [text(x + width / 2, y + height / 2, "No data", 11, "#999", "middle")]
    low, high = min(0, min(points)), max(points)
    high = high if high > low else low + 1
    place = lambda at, value: (left + (at - begin) / (end - begin) * (x + width - 10 - left), bottom - (value - low) / (high - low) * (bottom - top))
    out = []
    for part in range(3):
        level = low + (high - low) * part / 2
        _, at = place(begin, level)
        out.append(f'<line x1="{left:.1f}" y1="{at:.1f}" x2="{x + width - 10:.1f}" y2="{at:.1f}" stroke="#e5e5e5"/>')
        out.append(text(left - 4, at + 4, shown(level, unit), 9, "#777", "end"))
    for number, (name, values) in enumerate(series):
        color, path, last = COLORS[number % len(COLORS)], "", None
        for at, value in values:
            if value != value:
                continue
            px, py = place(at, value)
            path += f"{'M' if last is None or at - last > 3 * PACE else 'L'}{px:.1f} {py:.1f}"
            last = at
        out.append(f'<path d="{path}" fill="none" stroke="{color}" stroke-width="1.5"/>')
        if number < len(legends):
            lx, ly = x + 8 + (number % 2) * width / 2, bottom + 14 + 12 * (number // 2)
            out.append(f'<rect x="{lx:.1f}" y="{ly - 7:.1f}" width="8" height="8" fill="{color}"/>')
            more = f" (and {len(series) - len(legends)} more)" if number == len(legends) - 1 < len(series) - 1 else ""
            out.append(text(lx + 12, ly, (name or "value") + more, 9, "#555"))
    return out


def draw(dashboard, folder, file):
    board = json.load(open(dashboard))
    prometheus = Prometheus(folder)
    try:
        panels = board["panels"]
        width = 24 * COLUMN + 2 * GAP
        height = max(p["gridPos"]["y"] + p["gridPos"]["h"] for p in panels) * ROW + 40
        out = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" font-family="sans-serif">']
        out += [f'<rect width="{width}" height="{height}" fill="#f4f5f5"/>', text(GAP + 4, 24, board["title"], 16, "#111", weight="bold")]
        for panel in panels:
            grid = panel["gridPos"]
            x, y = GAP + grid["x"] * COLUMN, 34 + grid["y"] * ROW
            w, h = grid["w"] * COLUMN - GAP, grid["h"] * ROW - GAP
            title = re.sub(r" of \$network on \$node| on \$node| \$node", "", panel["title"])
            if panel["type"] == "row":
                out.append(text(x + 4, y + 15, title, 13, "#111", weight="bold"))
                continue
            out += [f'<rect x="{x}" y="{y}" width="{w}" height="{h}" rx="3" fill="#fff" stroke="#ddd"/>', text(x + 8, y + 17, title, 11 if w > 150 else 9.5, "#111", weight="bold")]
            unit = panel.get("fieldConfig", {}).get("defaults", {}).get("unit")
            series = [(legend(t.get("legendFormat"), labels), values) for t in panel["targets"] for labels, values in prometheus.query(t["expr"])]
            if panel["type"] == "stat":
                value = series[0][1][-1][1] if series else float("nan")
                out.append(text(x + w / 2, y + h / 2 + 18, shown(value, unit), 28, "#2b7a2b", "middle", "bold"))
            else:
                out += graph(x, y, w, h, series, unit, prometheus.begin, prometheus.end)
        out.append("</svg>")
        with open(file, "w") as svg:
            svg.write("\n".join(out) + "\n")
    finally:
        prometheus.process.kill()
        prometheus.process.wait()


if __name__ == "__main__":
    job, *words = sys.argv[1:]
    if job == "collect":
        collect(words[0], float(words[1]), words[2])
    else:
        draw(*words)
