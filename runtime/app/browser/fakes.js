// A clock and a page for the tests of synod.js.

/** Stops the clocks. Gives a function that moves them, and lets promises settle in between. */
export function fakeTime(t) {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  t.mock.method(performance, "now", () => Date.now());
  return async (ms) => {
    for (let passed = 0; passed <= ms; passed += 10) {
      t.mock.timers.tick(passed === 0 ? 0 : 10);
      await new Promise(setImmediate);
    }
  };
}

/** Adds the globals of a page. Gives a function that sends an event: `hide`, `show`, or one of `window`. */
export function fakePage(t) {
  const window = new EventTarget();
  globalThis.document = { hidden: false };
  globalThis.addEventListener = window.addEventListener.bind(window);
  t.after(() => {
    delete globalThis.document;
    delete globalThis.addEventListener;
  });
  return (type) => {
    const changesVisibility = type === "hide" || type === "show";
    if (changesVisibility) document.hidden = type === "hide";
    window.dispatchEvent(new Event(changesVisibility ? "visibilitychange" : type));
  };
}
