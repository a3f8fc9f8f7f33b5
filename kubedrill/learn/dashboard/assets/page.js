"use strict";
import { breakable, byId, clock, fill, make, row, seconds, strip, tick } from "./draw.js";

const known = { cluster: null, nodes: [], pods: [], leases: { leaders: [], nodes: [] }, events: [], control: null, drill: null };
const connection = { open: false, lost: 0 };
const badge = (text, kind, title) => make("span", { text, kind: `badge ${kind}`, title });
const short = (name) => (known.cluster && name.startsWith(`${known.cluster.name}-`) ? name.slice(known.cluster.name.length + 1) : name);

// Nodes that are not registered in Kubernetes.
const outside = (role) => role === "load-balancer" || role === "etcd";

const apiFails = () => known.control?.api?.answers === false;
// Whether the objects of a kind are those of an earlier time.
const outdated = (kind) => apiFails() || kind in (known.control?.lost ?? {});
// Kubernetes notices only after about a minute that a node is off.
const runs = (name) => (known.nodes.find((node) => node.name === name)?.state ?? "running") === "running";
const unknown = () => badge("unknown", "plain");

const drawReadiness = ({ name, role, state, node }) => {
  if (outside(role)) return [make("span", { text: "not a member", kind: "dim" })];
  if (!node) return [make("span", { text: outdated("nodes") ? "unknown" : "not registered", kind: "dim" })];
  const word = { true: "Ready", false: "NotReady", null: "Unknown" }[node.ready];
  const cordoned = node.cordoned ? badge("cordoned", "doubt") : "";
  if (outdated("nodes") || (node.ready && !runs(name))) {
    const late = !outdated("nodes") && state !== "unknown";
    return [badge(`last seen ${word}`, "plain"), " ", cordoned, late ? make("small", { text: "Kubernetes has not noticed yet" }) : ""];
  }
  return [badge(word, node.ready ? "good" : "bad", node.why), " ", cordoned, node.ready ? "" : make("small", { text: node.why, kind: "wrong" })];
};

const drawNodes = () => {
  const leases = new Map(known.leases.nodes.map((lease) => [lease.name, lease]));
  fill(byId("nodes"), known.nodes, (node) => node.name, (machine) => {
    const { name, address, state, zone, node } = machine;
    const lease = leases.get(name);
    const age = lease && (outdated("leases") ? make("span", { text: "unknown", kind: "dim" }) : make("span", { at: lease.renewed, of: lease.duration }));
    return row(
      make("th", {}, short(name), make("small", { text: zone ? `${address}, ${zone}` : address })),
      make("td", {}, badge(state, { running: "good", paused: "doubt", unknown: "plain" }[state] ?? "bad")),
      make("td", {}, ...drawReadiness(machine)),
      make("td", {}, ...(node?.taints ?? []).map((taint) => make("small", { kind: "taint" }, ...breakable(taint)))),
      make("td", { kind: "number", label: lease && "lease renewed" }, age),
    );
  });
};

const drawServer = (server) => {
  if (server.apart) return [make("span", { text: "none", kind: "dim" })];
  if (server.answers && !runs(server.node)) return [unknown()];
  // An API server notices only after some seconds that etcd has lost its quorum.
  if (server.answers && apiFails()) return [badge("last seen ready", "plain")];
  const since = make("small", {}, "for ", make("span", { at: server.since }), server.answers ? "" : `: ${server.why}`);
  return [server.answers ? badge("ready", "good") : badge("not ready", "bad"), since];
};

const drawMember = (member) => {
  if (!member) return [];
  const kinds = { leads: "good", follows: "plain", learner: "doubt", unknown: "plain" };
  const size = `${(member.size / 2 ** 20).toFixed(1)} MiB, term ${member.term}`;
  return [
    badge(member.role, kinds[member.role] ?? "bad"),
    member.term ? make("small", { text: size }) : "",
    member.problems ? make("small", { text: member.problems, kind: "wrong" }) : "",
  ];
};

const drawLease = (lease) => {
  const name = lease.name.replace(/^kube-/, "");
  if (outdated("leases") || !runs(lease.holder)) return make("small", { text: `last seen: ${name}` });
  return make("div", {}, name, make("small", {}, "renewed ", make("span", { at: lease.renewed, of: lease.duration }), " ago"));
};

const drawControl = () => {
  const { servers, members, api, etcd } = known.control ?? { servers: [], members: [], api: null, etcd: "" };
  // Nodes of an external etcd have no API server.
  const apart = members.filter((member) => !servers.some((server) => server.node === member.node));
  const rows = [...servers, ...apart.map(({ node }) => ({ node, apart: true }))];
  fill(byId("control"), rows, (server) => server.node, (server) => {
    const held = known.leases.leaders.filter((lease) => lease.holder === server.node);
    return row(
      make("th", { text: short(server.node) }),
      make("td", { label: "API server" }, ...drawServer(server)),
      make("td", { label: "etcd" }, ...drawMember(members.find((one) => one.node === server.node))),
      make("td", { label: "holds the lease of" }, ...held.map(drawLease)),
    );
  });
  const parts = [];
  if (api?.answers) parts.push(`The API has been ready since ${clock(api.since)}.`);
  if (etcd) parts.push(`etcd: ${etcd}.`);
  byId("endpoint").textContent = parts.join(" ");
};

const look = (pod) => {
  if (pod.status === "Succeeded" || pod.status === "Completed") return "done";
  if (pod.well) return "";
  return ["Pending", "Starting", "ContainerCreating", "PodInitializing", "Terminating", "Running"].includes(pod.status) ? "wait" : "ill";
};

const drawPod = (pod) => {
  const kind = look(pod);
  const how = make("span", { kind: "how" }, kind ? make("b", { text: pod.status === "Running" ? "not Ready" : pod.status }) : "", pod.ready);
  if (pod.restarts) how.append(make("small", { text: `${pod.restarts} restart${pod.restarts > 1 ? "s" : ""}` }));
  // The name of a static pod ends with the name of its node, which the card shows already.
  const name = pod.node && pod.name.endsWith(`-${pod.node}`) ? pod.name.slice(0, -pod.node.length - 1) : pod.name;
  return make("li", { kind: `pod ${kind}`, title: `${pod.name}: ${[pod.status, pod.why].filter(Boolean).join(": ")}` },
    make("i", {}), make("span", {}, name, make("small", {}, `${pod.namespace}, `, make("span", { at: pod.created }))), how);
};

const drawPods = () => {
  const names = known.nodes.filter((node) => !outside(node.role)).map((node) => node.name);
  const elsewhere = [...new Set(known.pods.map((pod) => pod.node))].filter((name) => name && !names.includes(name));
  const places = [...names, ...elsewhere].map((name) => ({ name, pods: known.pods.filter((pod) => pod.node === name) }));
  const loose = known.pods.filter((pod) => !pod.node);
  if (loose.length) places.unshift({ name: "", pods: loose });
  fill(byId("pods"), places, (place) => place.name, ({ name, pods }) => {
    const well = pods.filter((pod) => pod.well).length;
    const old = outdated("pods") || !runs(name);
    const count = `${old ? "last seen: " : ""}${well} of ${pods.length} healthy`;
    const title = make("h3", {}, name ? short(name) : "Not scheduled", make("span", { text: count }));
    const list = make("ul", {}, ...pods.map(drawPod));
    return make("div", { kind: `place ${name ? "" : "unplaced"} ${old ? "old" : ""}` }, title, list);
  });
  byId("pods-title").textContent = `Pods (${known.pods.length})`;
};

const drawEvents = () => {
  fill(byId("events"), known.events, (event) => [event.at, event.kind, event.namespace, event.name, event.reason, event.message].join("|"), (event) =>
    row(
      make("td", { kind: "number" }, make("span", { at: event.at, title: clock(event.at) })),
      make("td", {}, event.warning ? badge(event.reason, "doubt") : event.reason, event.count > 1 ? make("small", { text: `${event.count} times` }) : ""),
      make("td", {}, `${event.kind} ${event.name}`, make("small", { text: event.namespace })),
      make("td", { text: event.message }),
    ));
};

// A probe's results arrive a few seconds late. A success from before the last failure says nothing about the present.
const succeedsSince = (probe, time) => probe.sampled && !probe.gap && known.drill.run.started + probe.succeeded > time;

const probeNow = (probe, going) => {
  if (!going || !probe.sampled) return probe.counts.some(Boolean) ? ["ended", "dim"] : ["at the end", "dim"];
  if (probe.gap) return [`down ${seconds(probe.gap)}`, "wrong"];
  return succeedsSince(probe, known.control?.last_failure ?? 0) ? ["up", ""] : ["unknown", "dim"];
};

const drawProbe = (going) => (probe) => {
  const [ok, failed, silent] = probe.counts;
  const words = `${ok} succeeded, ${failed} failed, ${silent} without a response so far`;
  const [now, kind] = probeNow(probe, going);
  const drawn = row(
    make("th", { title: words }, probe.title, going && probe.gap ? make("small", { text: probe.detail, title: probe.detail }) : ""),
    make("td", {}, strip(probe.strip, `${probe.title}: ${words}`)),
    make("td", { kind: `number ${kind}`, text: now }),
    make("td", { kind: "number", text: probe.longest ? seconds(probe.longest) : ["up", "ended"].includes(now) ? "none" : "" }),
  );
  drawn.classList.toggle("old", now === "unknown");
  return drawn;
};

const drawStep = (step) => {
  const when = step.expected === null ? "" : `expected after about ${step.expected.toFixed(0)} s, `;
  const text = step.measured === null ? step.text : `${step.text}: ${when}seen after ${step.measured.toFixed(1)} s`;
  return make("li", {}, make("span", { kind: "number dim", text: `${step.time.toFixed(1)} s` }), make("span", { text, kind: step.kind }));
};

const drawDrill = () => {
  const { run, broken, left } = known.drill ?? { run: null, broken: [], left: [] };
  fill(byId("broken"), [...broken, ...left.map((fault) => ({ fault, left: true }))], (one) => one.fault, (one) =>
    one.left
      ? make("li", { kind: "left", text: `A killed run left this fault: ${one.fault}. Undo it with: kubedrill heal` })
      : make("li", {}, `Broken now: ${one.fault}, for `, make("span", { at: one.since })));
  for (const id of ["drill", "phases", "drill-state"]) byId(id).hidden = !run;
  if (!run) return;
  byId("drill-title").textContent = `Drill ${run.drill}`;
  byId("drill-about").textContent = run.reason || run.title;
  const kinds = { running: "plain", passed: "good", failed: "bad", killed: "bad" };
  const state = byId("drill-state");
  const going = run.status === "running";
  state.className = `badge ${kinds[run.status] ?? "doubt"}`;
  state.replaceChildren(...(going ? ["running for ", make("span", { at: run.started })] : [run.status]));
  tick(state);
  const judged = ["passed", "failed", "inconclusive"].includes(run.status);
  const at = judged ? run.phases.length : run.phases.indexOf(run.phase);
  fill(byId("phases"), run.phases, (phase) => phase, (phase) => {
    const item = make("li", { text: phase, kind: run.phases.indexOf(phase) < at ? "past" : "" });
    if (going && phase === run.phase) item.setAttribute("aria-current", "step");
    return item;
  });
  const waiting = going && run.waiting ? [{ time: Date.now() / 1000 - run.started, kind: "wait", text: run.waiting, expected: null, measured: null }] : [];
  fill(byId("steps"), [...waiting, ...run.steps], (step) => `${step.kind} ${step.text}`, drawStep);
  fill(byId("lanes"), run.lanes, (probe) => probe.name, drawProbe(going && run.phase !== "verify"));
};

const drawState = () => {
  const { cluster, control } = known;
  const notices = [];
  let [word, kind] = ["connecting", "plain"];
  if (connection.open) [word, kind] = ["live", "good"];
  const lost = Object.keys(control?.lost ?? {});
  if (cluster?.removed) {
    [word, kind] = ["removed", "bad"];
    notices.push(["bad", `The cluster ${cluster.name} was removed at ${clock(cluster.removed)}. A new cluster of that name will appear here.`]);
  } else if (cluster?.problem) {
    [word, kind] = ["unknown", "bad"];
    notices.push(["bad", cluster.problem]);
  } else if (apiFails()) {
    const { since, why } = control.api;
    const probes = known.drill?.run?.status === "running" ? known.drill.run.lanes : [];
    const partly = probes.some((probe) => probe.name.startsWith("api-") && succeedsSince(probe, since));
    [word, kind] = partly ? ["API not ready", "doubt"] : ["API down", "bad"];
    const what = partly ? "The API responds to some requests, but has not been ready" : "The API has been down";
    notices.push([kind, `${what} since ${clock(since)} (${why}). What Kubernetes reports is shown as last seen.`]);
  } else if (lost.length) {
    [word, kind] = ["catching up", "doubt"];
    notices.push(["doubt", `Waiting for updates of ${lost.join(", ")} (${control.lost[lost[0]]}). They are shown as last seen.`]);
  }
  if (connection.lost) {
    [word, kind] = ["dashboard ended", "bad"];
    notices.unshift(["bad", `The dashboard has not responded since ${clock(connection.lost)}. All data below is from that time. Start it again in your terminal.`]);
  }
  document.body.classList.toggle("stale", Boolean(connection.lost));
  fill(byId("notices"), notices, ([, text]) => text, ([level, text]) => make("p", { kind: `notice ${level}`, text }));
  const state = byId("state");
  // Change the text only if it differs, because a screen reader reads each change aloud.
  if (state.textContent !== word) state.textContent = word;
  state.className = `badge ${kind}`;
  if (!cluster) return;
  const members = known.nodes.filter((node) => node.node);
  const ready = members.filter((node) => node.node.ready && node.state === "running").length;
  const count = outdated("nodes") ? "" : members.length && `${ready} of ${members.length} nodes Ready`;
  byId("name").textContent = cluster.name;
  byId("about").textContent = [cluster.kubernetes && `Kubernetes ${cluster.kubernetes}`, count].filter(Boolean).join(", ");
  document.title = `${cluster.name}: ${word === "live" ? `${ready}/${members.length} Ready` : word}`;
};

const draws = {
  cluster: [drawState, drawNodes, drawControl, drawPods], nodes: [drawNodes, drawControl, drawPods, drawState], pods: [drawPods],
  leases: [drawNodes, drawControl], events: [drawEvents], control: [drawControl, drawNodes, drawPods, drawDrill, drawState],
  drill: [drawDrill, drawState],
};

// A burst of changes is drawn once.
const due = new Set();
const drawSoon = (...drawing) => {
  if (!due.size) requestAnimationFrame(() => { const now = [...due]; due.clear(); now.forEach((draw) => draw()); });
  drawing.forEach((draw) => due.add(draw));
};

const changes = new EventSource("changes");
changes.addEventListener("open", () => { Object.assign(connection, { open: true, lost: 0 }); drawSoon(drawState); });
changes.addEventListener("error", () => { connection.lost ||= connection.open ? Date.now() / 1000 : 0; drawSoon(drawState); });
for (const [section, drawing] of Object.entries(draws)) {
  changes.addEventListener(section, (event) => { known[section] = JSON.parse(event.data); drawSoon(...drawing); });
}
setInterval(() => tick(), 1000);
