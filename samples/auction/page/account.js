// Sign-in, the user's name and the user's money.

import { api, expectDone } from "./client.js";
import { euros, find, onSubmit } from "./dom.js";
import { Client, newKey } from "./synod.js";
import { announceUserChange, reloadOnUserChange } from "./user_change.js";

/** Without types, because /openapi.json leaves the trial sign-in out. */
const trial = new Client();

export async function startAccount() {
  reloadOnUserChange();
  api.watch(
    "/api/me",
    {},
    (user) => {
      const shownName = find("#name").textContent;
      if (shownName && shownName !== user.name) return location.reload();
      find("#name").textContent = user.name ?? "";
      find("#money").textContent = euros(user.euros);
      showStage(user.name ? "joined" : "signed in");
    },
    ({ status }) => status === 401 && showStage("guest"),
  );
  onSubmit(find("#join"), async (field) => {
    const [path, body] = [{ key: newKey() }, { name: field("nickname") }];
    expectDone(await api.call("put", "/api/me/names/{key}", { path, body, wait: true }));
  });
  onSubmit(find("#sign-in"), (field) => changeUser("post", { name: field("account") }));
  find("#sign-out").onclick = () => changeUser("delete");

  // With a real issuer, the sign-in for trying does not exist.
  const hasIssuer = (await trial.call("get", "/sign-in", {}).catch((error) => error.status)) === 404;
  find("#issuer").hidden = !hasIssuer;
  find("#sign-in").hidden = hasIssuer;
  find("#sign-out").hidden = hasIssuer;
}

/** @param {"guest" | "signed in" | "joined"} stage */
function showStage(stage) {
  find("#guest").hidden = stage !== "guest";
  find("#account").hidden = stage === "guest";
  find("#join").hidden = stage !== "signed in";
}

/** The reload ends all reads and retries of the user before. @param {"post" | "delete"} method @param {object} [body] */
async function changeUser(method, body) {
  await trial.call(method, "/sign-in", { body, repeat: true });
  announceUserChange();
}
