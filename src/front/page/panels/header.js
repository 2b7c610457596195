// @ts-check
// The lines above the picture: who leads, which moment this is, what was lost, what the mode promises, and which
// safety properties were violated.

import { byId, html, set, setText } from "../base/dom.js";
import { duration, plural } from "../base/format.js";
import { labelled, say } from "../base/words.js";
import { store } from "../recording/store.js";

/** @import { Cluster, State, Violation } from "../recording/recording.js" */
/** @import { Connection } from "./connection.js" */
/** @import { Viewpoint } from "./viewpoint.js" */

/** @param {string[]} leaders */
function rivalLeaders(leaders) {
  return { count: leaders.length, others: leaders.slice(0, -1).join(", "), last: leaders[leaders.length - 1] };
}

/** @param {string[]} leaders @param {number} at */
function siteHeadline(leaders, at) {
  const site = at + 1;
  if (leaders.length > 1)
    return say("site {site} is split between {others} and {last}", { site, ...rivalLeaders(leaders) });
  if (leaders.length === 1) return say("{leader} leads site {site}", { leader: leaders[0], site });

  return say("site {site} has no leader", { site });
}

/** @param {State} state */
function leaderlessHeadline(state) {
  const candidates = state.cluster.nodes.filter(({ id }) => state.condition(id) === "candidate");
  if (candidates.length === 0) return say("No leader");
  if (candidates.some(({ id }) => !state.views.get(id)?.preVote)) return say("No leader: an election is in progress");
  if (candidates.length === 1) return say("No leader: {node} asks for pre-votes", { node: candidates[0].id });

  return say("No leader: {count} nodes ask for pre-votes", { count: candidates.length });
}

/** @param {State} state @param {boolean} lacksViews */
function headline(state, lacksViews) {
  const { nodes } = state.cluster;
  if (!store.hasRoles && nodes.length > 0) {
    const up = nodes.filter(({ id }) => state.condition(id) === "up").length;
    return say("{up} of {nodes} up", { up, nodes: plural(nodes.length, say("node"), say("nodes")) });
  }
  if (lacksViews) return say("The nodes were not recorded");

  const leaders = state.leaders();
  if (store.hasSites) return store.sitesOf(leaders).map(siteHeadline).join(", ");
  if (leaders.length > 1) return say("{count} leaders: {others} and {last}", rivalLeaders(leaders));

  return leaders.length === 1 ? `${leaders[0]} ${store.leads(state.term(leaders[0]))}` : leaderlessHeadline(state);
}

/** A verdict beside it counts the whole run. @param {Cluster} cluster @param {Cluster} latest */
function lossCounts({ lost, missing }, latest) {
  const counts = [];
  const writes = plural(lost, say("acknowledged write lost"), say("acknowledged writes lost"));

  if (lost > 0) counts.push(`✗ ${lost < latest.lost ? say("{writes} so far", { writes }) : writes}`);
  if (missing > 0)
    counts.push(
      plural(missing, say("acknowledged write on no running node"), say("acknowledged writes on no running node")),
    );

  return counts.join(" · ");
}

/** A missing rule voids the promise of the mode. @param {{cluster: any, withoutText?: string}} header */
function promiseText({ cluster: { name, mode }, withoutText }) {
  const text = withoutText ? `${mode.election} + ${mode.replication} — ${withoutText}` : store.describe(mode);

  return name === "default" ? text : labelled(name, text);
}

/** Returns the latest violation of each property. The list of events has the others. @param {Violation[]} violations */
function violationLines(violations) {
  const ofProperties = [...Map.groupBy(violations, ({ property }) => property).values()];

  return ofProperties.map((all) => {
    const text = `✗ ${all[all.length - 1].sentence}`;
    return all.length > 1 ? `${text} (${say("and {count} earlier", { count: all.length - 1 })})` : text;
  });
}

export class PageHeader {
  /** The lines about violations that the page shows. */
  violationsKey = "";

  /** @param {Viewpoint} viewpoint @param {Connection | null} connection A saved page has none. */
  constructor(viewpoint, connection) {
    this.viewpoint = viewpoint;
    this.connection = connection;
  }

  /** @param {State} state @param {number} t @param {boolean} isSlowMotion */
  draw(state, t, isSlowMotion) {
    const { recording, moment } = this.viewpoint;
    const text = headline(state, !this.connection && recording.latest.views.size === 0);
    const isBad = store.hasRoles && store.sitesOf(state.leaders()).some((site) => site.length !== 1);

    setText(byId("leaders"), text);
    setText(byId("when"), this.paceNote(state) + this.timeNote(t, isSlowMotion));
    setText(byId("lost"), lossCounts(state.cluster, recording.verdict ? recording.latest.cluster : state.cluster));
    setText(byId("promise"), promiseText(recording.header));
    byId("promise").classList.toggle("bad", Boolean(recording.header.withoutText));
    byId("headline").classList.toggle("bad", isBad);
    document.body.classList.toggle("past", moment !== null && this.connection !== null);

    this.drawViolations(t);
    this.labelTimeline(text, t);
  }

  /** @param {number} t */
  drawViolations(t) {
    const lines = violationLines(this.viewpoint.recording.violations.filter((one) => one.t <= t));

    // A screen reader reads each change aloud.
    if (lines.join() === this.violationsKey) return;
    this.violationsKey = lines.join();

    byId("violations").replaceChildren(...lines.map((line) => html("p", {}, line)));
  }

  /** @param {State} state */
  paceNote({ time }) {
    if (!time || this.viewpoint.replay.isOpen) return "";

    return ` — ${time.pace === "slow" ? say("time is slowed") : say("time is stopped")}`;
  }

  /** Returns the end of the headline, which warns if it does not tell the present. @param {number} t @param {boolean} isSlowMotion */
  timeNote(t, isSlowMotion) {
    const { replay, moment, recording } = this.viewpoint;
    if (replay.isOpen) return ` — ${say("a replay of the past")}`;
    if (moment !== null) return ` — ${say("in the past, at {time}", { time: recording.momentText(t) })}`;
    if (isSlowMotion) return ` — ${say("slow motion")}`;

    return this.connection?.isOpen === false ? ` — ${say("the cluster is not responding")}` : "";
  }

  /** A screen reader tells the headline while the user moves along the timeline. @param {string} text @param {number} t */
  labelTimeline(text, t) {
    const { recording, moment, timeline, present } = this.viewpoint;
    const time = recording.momentText(t);
    const passed = duration(recording.time.between(t, present()));
    const age = moment === null ? say("live") : say("{time}, {duration} ago", { time, duration: passed });

    set(timeline.canvas, {
      "aria-valuemin": Math.round(recording.first / 1000),
      "aria-valuemax": Math.round(present() / 1000),
      "aria-valuenow": Math.round(t / 1000),
      "aria-valuetext": labelled(this.connection ? age : time, text),
    });
  }
}
