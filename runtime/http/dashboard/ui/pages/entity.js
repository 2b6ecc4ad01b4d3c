// The state and the collections of one entity, or the ids and the schema of a kind. They need the right to administer.

import { addressOf, addressWith } from "../address.js";
import { get, orRefusal, RequestError } from "../api.js";
import { h } from "../dom.js";
import { clock, count, plural } from "../format.js";
import { empty, section, submitted, verdict } from "../parts.js";
import { table } from "../table.js";
import { valueText, valueView } from "../value.js";

/** @import { Collection, Entity, Routes, Row } from "../routes.js" */

const IDS_PER_PAGE = 100;

/** @type {import("../shell.js").Page} */
export const entity = {
  name: "entity",
  parent: "actors",
  title: "Entity",
  question: "What is the state of one entity?",
  isExpensive: true,
  async load(query) {
    const { kind, id, after } = query;
    const [{ pools }, content] = await Promise.all([
      get("/ui/api/entities"),
      kind && (id ? readOne(kind, id) : readIds(kind, after)),
    ]);
    const pool = pools?.find((it) => it.kinds.includes(kind ?? ""));
    const schema = kind && !id && pool && (await readSchema(kind, pool.name));
    return () => [
      entityForm(
        (pools ?? []).flatMap((pool) => pool.kinds),
        query,
      ),
      content,
      schema,
    ];
  },
};

/** @type {import("../shell.js").Page} */
export const collection = {
  name: "collection",
  parent: "actors",
  title: "Collection",
  question: "Which rows does one collection of an entity have?",
  isExpensive: true,
  async load({ kind, id, collection, after }) {
    const page = await orRefusal(get("/admin/entities/rows", { kind, id, collection, after }));
    if (page instanceof RequestError) return () => adminRefusal(page);
    const { rows, next } = page;
    const place = next === null ? (after ? "The last" : "All") : after ? "The next" : "The first";
    const owner = h("a", { href: addressOf("entity", { kind, id }) }, `${kind} ${id}`);
    return () => [
      verdict("info", `${place} ${plural(rows.length, "row")} of ${collection}.`, ["It belongs to ", owner, "."]),
      rowTable(`Page of ${collection}`, rows),
      next !== null && h("p", {}, h("a", { href: addressWith({ after: next }) }, "Further rows")),
    ];
  },
};

/**
 * @param {string[]} kinds
 * @param {{ kind?: string, id?: string }} chosen
 */
export function entityForm(kinds, chosen) {
  // The time makes the address new, so that the same entity is read again.
  const onsubmit = submitted(({ kind, id }) => {
    location.hash = addressOf("entity", { kind, id, at: Date.now() });
  });
  const options = kinds
    .toSorted()
    .map((kind) => h("option", { key: kind, value: kind, selected: kind === chosen.kind }, kind));
  return h(
    "form.lookup",
    { onsubmit, "aria-label": "Look up an entity" },
    h("label", {}, "Kind", h("select", { name: "kind" }, options)),
    h(
      "label",
      {},
      "Id",
      h("input", { name: "id", value: chosen.id, placeholder: "empty lists the ids", autocomplete: "off" }),
    ),
    h("button", {}, "Show state"),
  );
}

/** @param {RequestError} error */
export function adminRefusal({ status, message }) {
  const rule = "This needs a token that may administer. By default, the browser also has to run on the node's machine.";
  return verdict("warning", `The node refused: ${message}.`, status === 403 && rule);
}

/**
 * @param {string} kind
 * @param {string} id
 */
async function readOne(kind, id) {
  const found = await orRefusal(get("/admin/entities/entity", { kind, id }));
  return found instanceof RequestError ? adminRefusal(found) : state(kind, id, found);
}

/**
 * @param {string} kind
 * @param {string | undefined} after
 */
async function readIds(kind, after) {
  const page = await orRefusal(get("/admin/entities/ids", { kind, after, limit: IDS_PER_PAGE }));
  return page instanceof RequestError ? adminRefusal(page) : ids(kind, page);
}

/**
 * @param {string} kind
 * @param {string} pool
 */
async function readSchema(kind, pool) {
  const answer = await orRefusal(get("/admin/entities/schemas", { pool }));
  const found = answer instanceof RequestError ? undefined : answer.kinds[kind];
  if (!found) return null;
  const { schemas, changes } = found;
  const wayBack = changes.every((change) => change.class === "safe")
    ? "The one before reads all its data."
    : "A roll-back may refuse or lose the data of each change that is not safe.";
  return section(
    `Schema of ${kind}`,
    schemas.length > 1 ? `This is the newest of ${count(schemas.length)}. ${wayBack}` : "The kind has had no other.",
    changes.length > 0 &&
      table("Changes", changes, [
        { title: "Part", value: (row) => row.path },
        { title: "Class", value: (row) => row.class },
        { title: "Change", value: (row) => row.text },
      ]),
    h("pre.card.scalar", {}, schemas.at(-1)),
  );
}

/**
 * @param {string} kind
 * @param {string} id
 * @param {Entity} found
 */
function state(kind, id, found) {
  const name = `${kind} ${id}`;
  const place = `It belongs to shard ${found.shard} on ${found.host ?? "no host"}, and is ${found.awake ? "" : "not "}in memory.`;
  const details = [`${place} This was read at ${clock(Date.now())}.`, found.incomplete.join(" ")];
  const part = (/** @type {string} */ title, /** @type {unknown} */ value) =>
    section(title, "", h("div.card.scroll", {}, valueView(value)));
  return [
    found.error
      ? verdict("critical", `${name}: ${found.error}.`, ...details)
      : verdict("info", found.stored ? `${name} has a stored state.` : `${name} has stored nothing.`, ...details),
    found.state !== null && part("State", found.state),
    found.collections.map((each) => firstRows(kind, id, each)),
    found.reminder_count > 0 &&
      part(`Reminders (${shareOf(found.reminders.length, found.reminder_count)})`, found.reminders),
    found.pending_count > 0 &&
      part(`Pending messages (${shareOf(found.pending.length, found.pending_count)})`, found.pending),
  ];
}

/**
 * @param {number} shown
 * @param {number} total
 */
function shareOf(shown, total) {
  return shown < total ? `the first ${count(shown)} of ${count(total)}` : count(total);
}

/**
 * @param {string} kind
 * @param {string} id
 * @param {Collection} collection
 */
function firstRows(kind, id, { name, count: total, more, rows }) {
  const isWhole = !more && rows.length === total;
  const all = `${more ? "at least " : ""}${plural(total, "row")}`;
  return section(
    `Collection ${name}`,
    isWhole ? `It has ${all}.` : `The first ${count(rows.length)} of ${all}.`,
    rowTable(`Rows of ${name}`, rows),
    !isWhole && h("p", {}, h("a", { href: addressOf("collection", { kind, id, collection: name }) }, "Show all rows")),
  );
}

/**
 * @param {string} label
 * @param {Row[]} rows
 */
function rowTable(label, rows) {
  return table(
    label,
    rows,
    [
      { title: "Key", value: ([key]) => valueText(key), show: ([key]) => valueView(key) },
      {
        title: "Value",
        value: ([, value]) => valueText(value),
        show: ([, value]) => (value === null ? "empty, or larger than 4 KiB" : valueView(value)),
      },
    ],
    { pageRows: rows.length },
  );
}

/**
 * @param {string} kind
 * @param {Routes["/admin/entities/ids"]} page
 */
function ids(kind, { ids, next }) {
  const links = ids.map((id) => h("li", {}, h("a", { href: addressOf("entity", { kind, id }) }, id)));
  return section(
    `Ids of ${kind}`,
    "",
    ids.length > 0 ? h("ul.card.ids", {}, links) : empty("No entity with a stored state was found."),
    next !== null && h("p", {}, h("a", { href: addressOf("entity", { kind, after: next }) }, "Further ids")),
  );
}
