// Small parts that several pages use: the verdict, sections, badges, tiles and choices.

import { addressOf, addressWith, currentAddress } from "./address.js";
import { h } from "./dom.js";
import { count, plural, subject } from "./format.js";

/** @import { RequestError } from "./api.js" */
/** @import { Content } from "./dom.js" */
/** @import { Answer, Level, Member } from "./routes.js" */

/** Each level has a shape too, so that colour is not the only sign. */
const ICONS = {
  ok: "M12 2a10 10 0 1 0 0 20 10 10 0 0 0 0-20M7.5 12.5l3 3 6-7",
  info: "M12 2a10 10 0 1 0 0 20 10 10 0 0 0 0-20M12 11v6M12 7.5v.1",
  warning: "M12 3 2 21h20zM12 10v5M12 18v.1",
  critical: "M8 2h8l6 6v8l-6 6H8l-6-6V8zM9 9l6 6M15 9l-6 6",
};

/**
 * The answer to a page's question.
 * @param {Level} level
 * @param {Content} headline
 * @param {Content[]} details A paragraph each.
 */
export function verdict(level, headline, ...details) {
  const paragraphs = details.map((detail) => detail && h("p", {}, detail));
  return h(
    "div.verdict",
    { key: "verdict", class: level },
    icon(level),
    h("div", {}, h("p.headline", {}, headline), paragraphs),
  );
}

/**
 * A verdict that leads with the first trouble, or with `otherwise` if there is none.
 * @param {([Level, string] | false | undefined)[]} candidates The worst first.
 * @param {[Level, string]} otherwise
 * @param {Content[]} details
 */
export function verdictOf(candidates, otherwise, ...details) {
  const [[level, headline] = otherwise, ...others] = candidates.filter((candidate) => !!candidate);
  return verdict(level, headline, others.map(([, text]) => text).join(" "), ...details);
}

/** @param {Level} level */
export function icon(level) {
  return h("svg.icon", { class: level, viewBox: "0 0 24 24", "aria-hidden": "true" }, h("path", { d: ICONS[level] }));
}

/**
 * @param {Level} level
 * @param {Content} text
 */
export function badge(level, text) {
  return h("span.badge", { class: level }, icon(level), text);
}

/**
 * @param {string} title
 * @param {string} explanation
 * @param {Content[]} content
 */
export function section(title, explanation, ...content) {
  return h(
    "section",
    { key: title },
    h("h2", {}, title),
    explanation && h("p.note", {}, withCode(explanation)),
    content,
  );
}

/** @param {[label: string, value: Content, explanation: string][]} figures */
export function tiles(figures) {
  const tile = figures.map(([label, value, explanation]) =>
    h("div.card", {}, h("dt", {}, label), h("dd.figure", {}, value), h("dd.note", {}, explanation)),
  );
  return h("dl.tiles", {}, tile);
}

/** @param {string} text */
export function empty(text) {
  return h("p.empty", {}, withCode(text));
}

/** @param {RequestError} error */
export function refused(error) {
  return h(
    "p.empty",
    {},
    `${error.status === 403 ? "You may not read this" : "The node cannot tell now"}: ${error.message}.`,
  );
}

/**
 * Says which figures an answer lacks.
 * @param {Answer} answer
 */
export function gaps({ silent, hidden, omitted }) {
  const names = silent.map(({ node }) => node);
  const sentences = [
    names.length > 0 && `${subject(names, "sent no figures, so its", "sent no figures, so their")} share is missing.`,
    hidden && `Your token may not read ${plural(hidden, "further row")}.`,
    omitted && `${plural(omitted, "further row is", "further rows are")} left out.`,
  ].filter(Boolean);
  return sentences.length > 0 && h("p.gaps", { key: "gaps" }, icon("info"), sentences.join(" "));
}

/**
 * Links that set one parameter of the address. A long list becomes a menu.
 * @param {string} label
 * @param {string} parameter
 * @param {[value: string, text: string][]} options
 */
export function choice(label, parameter, options, chosen = currentAddress().query[parameter] ?? "") {
  if (options.length > 8) {
    const onchange = (/** @type {Event} */ { target }) => {
      if (target instanceof HTMLSelectElement) location.hash = addressWith({ [parameter]: target.value });
    };
    const entries = options.map(([value, text]) =>
      h("option", { key: value, value, selected: value === chosen }, text),
    );
    return h("label.choice", { key: parameter }, label, h("select", { onchange }, entries));
  }
  const links = options.map(([value, text]) =>
    h("a", { href: addressWith({ [parameter]: value }), "aria-current": value === chosen && "true" }, text),
  );
  return h("div.choice", { key: parameter, role: "group", "aria-label": label }, label, h("span", {}, links));
}

/**
 * @param {Member[]} members
 * @param {string} label
 * @param {string} all The text of the choice without a node.
 */
export function nodeChoice(members, label, all) {
  return choice(label, "node", [
    ["", all],
    ...members.map(({ name }) => /** @type {[string, string]} */ ([name, name])),
  ]);
}

/**
 * A number with a bar for its share of the greatest one.
 * @param {number} value
 * @param {number} most
 */
export function bar(value, most, format = count) {
  const share = h("rect", { width: `${most > 0 ? (100 * value) / most : 0}%`, height: "100%", rx: 2 });
  return h("span.bar", {}, h("span", {}, format(value)), h("svg", { "aria-hidden": "true" }, share));
}

/** @param {[style: string, text: string][]} entries */
export function legend(entries) {
  return h(
    "ul.legend",
    {},
    entries.map(([style, text]) => h("li", {}, h("span.swatch", { class: style }), text)),
  );
}

/** @param {string} name */
export function nodeLink(name) {
  return h("a.name", { href: addressOf("network", { node: name }) }, name);
}

/**
 * Without a majority the state of a dead node stays `up`, so its answer decides.
 * @param {Member} member
 */
export function hasFailed({ answer }) {
  return answer === "down" || answer === "no_answer";
}

/**
 * @param {Member} member
 * @returns {[Level, string]}
 */
export function memberState({ answer, state, problems }) {
  if (answer === "down" || state === "down") return ["critical", "down"];
  if (answer === "no_answer") return ["critical", "no answer"];
  if (answer === "no_dashboard") return ["info", "starting, or an older version"];
  if (problems) return ["warning", plural(problems, "problem")];
  return [state === "up" ? "ok" : "info", state];
}

/**
 * Shows the parts of a text between backticks as code.
 * @param {string} text
 */
export function withCode(text) {
  return text.split(/`([^`]+)`/).map((part, index) => (index % 2 === 1 ? h("code", {}, part) : part));
}

/** @param {Content[]} parts */
export function separated(parts) {
  return parts.map((part, index) => [index > 0 && ", ", part]);
}

/**
 * A handler that takes the fields of a form, which the browser then does not send.
 * @param {(fields: Record<string, string>) => void} use
 */
export function submitted(use) {
  return (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    if (!(event.target instanceof HTMLFormElement)) return;
    use(Object.fromEntries([...new FormData(event.target)].map(([name, value]) => [name, String(value)])));
  };
}
