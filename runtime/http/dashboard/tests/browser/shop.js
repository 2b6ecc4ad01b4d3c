// The development cluster of the shop or another sample, as real processes on free ports.

import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { createInterface } from "node:readline";

const ATTEMPTS = 5;
const START_TIMEOUT_MS = 240_000;

export const startShop = (...options) => startProgram(process.env.SHOP, ...options);

/** The ports are random, so it tries others if they are taken. */
export async function startProgram(binary, ...options) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await start(binary, randomInt(20_000, 30_000), options);
    } catch (error) {
      if (attempt === ATTEMPTS || !/port|in use/i.test(error.message)) throw error;
    }
  }
}

async function start(binary, port, options) {
  const env = { ...process.env, SHOP_SHARDS: "12" };
  const child = spawn(binary, ["--json", "--exit-with-stdin", "--port", String(port), ...options], { env });
  const closed = once(child, "close");
  const nodes = new Map();
  let complaint = "";
  child.stderr.on("data", (text) => {
    complaint += text;
  });
  const timer = setTimeout(() => {
    complaint += `it was not ready within ${START_TIMEOUT_MS} ms`;
    child.kill("SIGTERM");
  }, START_TIMEOUT_MS).unref();
  const { trial } = await new Promise((resolve, reject) => {
    closed.then(() => reject(new Error(`${binary} ended: ${complaint}`)), reject);
    createInterface(child.stdout).on("line", (line) => {
      const event = JSON.parse(line);
      if (event.event === "started") nodes.set(event.node, event);
      if (event.event === "ready") resolve(event);
    });
  });
  clearTimeout(timer);
  // A stopped parent would not notice that its input closes.
  process.on("exit", () => child.kill("SIGCONT"));
  return {
    /** The secret of the trial sign-in. */
    trial,
    signal: (node, name) => process.kill(nodes.get(node).pid, name),
    operator: (node) => `http://${nodes.get(node).http}`,
    app: (node) => `http://${nodes.get(node).app}`,
    gateway: (node) => `http://${nodes.get(node).gateway}`,
    /** The parent would start the node again after a second, so it is suspended until `restart`. */
    kill(node) {
      child.kill("SIGSTOP");
      process.kill(nodes.get(node).pid, "SIGKILL");
    },
    restart: () => child.kill("SIGCONT"),
    async stop() {
      child.kill("SIGCONT");
      child.kill("SIGTERM");
      await closed;
    },
  };
}
