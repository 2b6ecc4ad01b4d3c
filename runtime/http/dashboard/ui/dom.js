// Describes elements as values, and updates the document to match them.
//
// Strings always become text nodes or values of attributes, so no name can add markup. An update changes only what differs.
// Focus, selection, scroll positions and typed text therefore survive it.

/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: never) => void)>} Attributes */
/** @typedef {{ tag: string, attributes: Attributes, children: (View | string)[] }} View */
/** @typedef {View | string | number | null | undefined | false | Content[]} Content */

const SVG = "http://www.w3.org/2000/svg";

/** @type {WeakMap<Node, View>} */
const drawn = new WeakMap();
let draw = () => {};

/**
 * An element. `tag` may end in classes, as in `p.note`. The attribute `key` identifies it among its siblings.
 * @param {string} tag
 * @param {Attributes} [attributes]
 * @param {Content[]} children
 * @returns {View}
 */
export function h(tag, attributes = {}, ...children) {
  const [name = tag, ...classes] = tag.split(".");
  const all = [...classes, attributes.class].filter(Boolean).join(" ");
  return { tag: name, attributes: { ...attributes, class: all || null }, children: flatten(children, []) };
}

/**
 * Shows the result of `render` in `root`, now and after each `redraw`.
 * @param {Element} root
 * @param {() => Content} render
 */
export function mount(root, render) {
  draw = () => updateChildren(root, flatten(render(), []));
  draw();
}

export function redraw() {
  draw();
}

/**
 * @param {Content} content
 * @param {(View | string)[]} into
 */
function flatten(content, into) {
  if (Array.isArray(content)) {
    for (const part of content) flatten(part, into);
  } else if (typeof content === "number") {
    into.push(String(content));
  } else if (content) {
    into.push(content);
  }
  return into;
}

/**
 * Siblings with the same identity reuse each other's nodes, in order.
 * @param {View | string | undefined} view
 */
function identity(view) {
  return typeof view === "object" ? `${view.tag} ${view.attributes.key ?? ""}` : "";
}

/**
 * @param {Element} parent
 * @param {(View | string)[]} views
 */
function updateChildren(parent, views) {
  const spare = Map.groupBy([...parent.childNodes], (node) => identity(drawn.get(node)));
  const nodes = views.map((view) => update(spare.get(identity(view))?.shift() ?? create(parent, view), view));
  for (const node of [...spare.values()].flat()) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

/**
 * @param {Element} parent
 * @param {View | string} view
 * @returns {ChildNode}
 */
function create(parent, view) {
  if (typeof view === "string") return document.createTextNode(view);
  const isSvg = view.tag === "svg" || parent.namespaceURI === SVG;
  return isSvg ? document.createElementNS(SVG, view.tag) : document.createElement(view.tag);
}

/**
 * @param {ChildNode} node
 * @param {View | string} view
 */
function update(node, view) {
  if (typeof view === "string") {
    if (node.nodeValue !== view) node.nodeValue = view;
  } else if (node instanceof Element) {
    const before = drawn.get(node)?.attributes ?? {};
    for (const name of Object.keys({ ...before, ...view.attributes })) {
      if (name !== "key" && before[name] !== view.attributes[name]) assign(node, name, view.attributes[name]);
    }
    drawn.set(node, view);
    updateChildren(node, view.children);
  }
  return node;
}

/**
 * @param {Element} element
 * @param {string} name
 * @param {Attributes[string]} value
 */
function assign(element, name, value) {
  if (name.startsWith("on") || name === "selected") Reflect.set(element, name, value ?? null);
  else if (value === null || value === undefined || value === false) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? "" : String(value));
}
