// Sign-in, the user's name and the user's money.

import { euros, find, onSubmit } from "./dom.js";
import { watch } from "./live.js";
import { expectDone, put, send } from "./requests.js";

export async function startAccount() {
  watch(
    "/api/me",
    {},
    (user) => {
      find("#name").textContent = user.name ?? "";
      find("#money").textContent = euros(user.euros);
      showStage(user.name ? "joined" : "signed in");
    },
    (status) => status === 401 && showStage("guest"),
  );
  onSubmit("#join", async (field) => expectDone(await put("/api/me/names/{key}", {}, { name: field("nickname") })));
  onSubmit("#sign-in", (field) => changeUser("POST", JSON.stringify({ name: field("account") })));
  find("#sign-out").onclick = () => changeUser("DELETE", null);

  // With a real issuer, the sign-in for trying does not exist.
  const hasIssuer = (await send("/sign-in", {}).catch((error) => error.cause)) === 404;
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

/** The reload ends all reads and retries of the user before. @param {string} method @param {string | null} body */
async function changeUser(method, body) {
  await send("/sign-in", { method, headers: { "Content-Type": "application/json" }, body });
  location.reload();
}
