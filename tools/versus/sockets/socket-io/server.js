// One process of Socket.IO, which sends each message of a socket to its channel. Its arguments are its port and that of Redis.

import { createServer } from "node:http";
import { createAdapter } from "@socket.io/redis-adapter";
import { createClient } from "redis";
import { Server } from "socket.io";

const [port, redisPort] = process.argv.slice(2);
const publisher = createClient({ url: `redis://127.0.0.1:${redisPort}` });
const subscriber = publisher.duplicate();
await Promise.all([publisher.connect(), subscriber.connect()]);

const http = createServer();
const io = new Server(http, { transports: ["websocket"], adapter: createAdapter(publisher, subscriber) });

/** @param {import("socket.io").Socket} socket */
function serve(socket) {
  const channel = String(socket.handshake.query.channel);
  socket.join(channel);
  socket.on("message", (/** @type {string} */ text) => io.to(channel).emit("message", text));
}

io.on("connection", serve);
http.listen(Number(port), "127.0.0.1");
