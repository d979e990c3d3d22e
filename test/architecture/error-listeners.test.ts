import { readdirSync, readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { Listening } from '../../server/transport/listen/listen.ts';

/** Node ends the process at an `error` event without a listener. These tests read the sources of all programs. */

const root = fileURLToPath(new URL('../..', import.meta.url));
const sources = ['server', 'core', 'client', 'ctl', 'registrator', 'exec', 'health-checks', 'confd', 'lib']
  .flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name)),
  )
  .filter((name) => name.endsWith('.ts'))
  .map((name) => ({ name, text: readFileSync(join(root, name), 'utf8') }));

/** Imports whose results emit errors. */
const EMITTERS =
  /^import (?!type )\{[^}]*\b(?:Worker|spawn|fork|createServer|createAdaptorServer|createSocket|connect|request|WebSocket|watch|createClient)\b[^}]*\} from '(?:node:(?!.*test)[\w/]+|ws|chokidar|redis|@hono\/node-server)';/m;
/** `startListening` adds a permanent listener, which the last test checks. */
const LISTENS = /\.(?:on|once)\('error'|\bstartListening\(/;

/** Files without a listener of their own, and why they need none. */
const OTHERWISE: Readonly<Record<string, string>> = {
  'server/api/listeners/client-listeners.ts':
    'its HTTP servers never listen; their sockets come from http2/listener.ts',
  'server/member/peer/peer-link.ts': 'its WebSockets come from dial.ts',
  'server/programs/dev/demo-service.ts': 'a process of its own, which may end',
};

it('has a listener wherever a program starts a thread or a process, or opens a server or a socket', () => {
  const emitting = sources.filter(({ text }) => EMITTERS.test(text));
  expect(emitting.length).toBeGreaterThan(25);
  const without = emitting.filter(({ text }) => !LISTENS.test(text)).map(({ name }) => name);
  expect(without.sort()).toEqual(Object.keys(OTHERWISE).sort());
});

it('starts threads only in job-threads.ts, which turns their errors into answers', () => {
  const starting = sources.filter(({ text }) => /new Worker\(/.test(text)).map(({ name }) => name);
  expect(starting).toEqual(['server/api/threads/job-threads.ts']);
});

it('keeps the listener of a server for as long as it accepts connections', () => {
  // A server without options and listeners only looks for a free port.
  const creates = /\bcreate(?:Net|Adaptor)?Server\((?!\))/;
  const listening = sources.filter(({ text }) => /\.listen\(|\bstartListening\(/.test(text) && creates.test(text));
  expect(listening.length).toBeGreaterThan(6);
  const without = listening
    .filter(({ text }) => !/\.on\('error'|\bstartListening\(/.test(text))
    .map(({ name }) => name);
  // A process of its own, which may end.
  expect(without).toEqual(['server/programs/dev/demo-service.ts']);
});

it('goes on when a connection cannot be accepted', async () => {
  const server: Server = createServer();
  const listening = new Listening();
  await listening.open([{ url: 'http://127.0.0.1:0', server, serves: 'test' }], (_url, error) => error);
  server.emit('error', new Error('accept EMFILE'));
  server.emit('error', new Error('accept EMFILE'));
  expect(server.listening).toBe(true);
  server.close();
});
