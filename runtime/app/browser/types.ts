// The client's types, for paths in the form of openapi-typescript. Only tsc reads this file.

import { Client, socket } from "./synod.js";

type Lot = { query?: never; header?: { "Idempotency-Key"?: string }; path: { id: string }; cookie?: never };
type Json<T> = { content: { "application/json": T } };
interface Paths {
  "/lots": {
    get: { parameters: { query?: { limit?: number } }; requestBody?: never; responses: { 200: Json<string[]> } };
    put?: never;
  };
  "/lots/{id}": {
    get: { parameters: Lot; responses: { 200: { content: { "text/event-stream": number | null } } } };
    put: { parameters: Lot; requestBody: Json<{ euros: number }>; responses: { 200: Json<1>; 202: Json<2> } };
  };
}

const [api, path] = [new Client<Paths>(), { id: "vase" }];
(await api.call("get", "/lots", { query: { limit: 1 } })).length;
api.watch("/lots/{id}", { path }, (price) => price?.toFixed());
new Client().watch("/any", {}, (answer) => answer.field);
const answer = await api.call("put", "/lots/{id}", { path, body: { euros: 1 } });
// @ts-expect-error: it may be the answer of a 202
answer satisfies 1;
// @ts-expect-error: it may be null
api.watch("/lots/{id}", { path }, (price) => price.toFixed());
// @ts-expect-error: the route is not live
api.watch("/lots", {}, () => {});
// @ts-expect-error: the route lacks the method
api.call("put", "/lots", {});
// @ts-expect-error: no id
api.call("put", "/lots/{id}", { body: { euros: 1 } });
// @ts-expect-error: no body
api.call("put", "/lots/{id}", { path });
// @ts-expect-error: a field has another type
api.call("put", "/lots/{id}", { path, body: { euros: "1" } });

const room = socket(async () => "/rooms/a", { onPresence: (users) => users.size, onClose: (end) => end.isFinal });
room.send({ text: "hello" }) satisfies boolean;
// @ts-expect-error: no such callback
socket("/rooms/a", { onmessage() {} });
