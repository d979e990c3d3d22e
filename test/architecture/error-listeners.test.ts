import { readdirSync, readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { ListenerGroup } from '../../server/transport/listen/listen.ts';

/**
 * An unhandled `error` event crashes a Node process. These tests scan the source of every component for missing
 * listeners.
 */

const root = fileURLToPath(new URL('../..', import.meta.url));
const sources = ['cli', 'server', 'core', 'client', 'ctl', 'registrator', 'exec', 'health-checks', 'confd', 'lib']
  .flatMap((directory) =>
    readdirSync(join(root, directory), { recursive: true, encoding: 'utf8' }).map((name) => join(directory, name)),
  )
  .filter((name) => name.endsWith('.ts'))
  .map((name) => ({ name, text: readFileSync(join(root, name), 'utf8') }));

/** Matches imports of APIs that return error emitters. */
const EMITTER_IMPORT =
  /^import (?!type )\{[^}]*\b(?:Worker|spawn|fork|createServer|createAdaptorServer|createSocket|connect|request|WebSocket|watch|createClient)\b[^}]*\} from '(?:node:(?!.*test)[\w/]+|ws|chokidar|redis|@hono\/node-server)';/m;
/** `startListening` adds a permanent listener, which the last test verifies. */
const ERROR_LISTENER = /\.(?:on|once)\('error'|\bstartListening\(/;

/** Files that need no error listener, with the reason for each. */
const EXEMPTIONS: Readonly<Record<string, string>> = {
  'server/api/listeners/client-listeners.ts':
    'its HTTP servers never listen; their sockets come from http2/listener.ts',
  'server/member/peer/peer-link.ts': 'its WebSockets come from dial.ts',
  'cli/dev/demo-service.ts': 'a process of its own, which may end',
};

it('has an error listener wherever a thread, process, server or socket is created', () => {
  const emitting = sources.filter(({ text }) => EMITTER_IMPORT.test(text));
  expect(emitting.length).toBeGreaterThan(25);
  const unhandled = emitting.filter(({ text }) => !ERROR_LISTENER.test(text)).map(({ name }) => name);
  expect(unhandled.sort()).toEqual(Object.keys(EXEMPTIONS).sort());
});

it('starts worker threads only in job-threads.ts, which converts their errors to responses', () => {
  const starting = sources.filter(({ text }) => /new Worker\(/.test(text)).map(({ name }) => name);
  expect(starting).toEqual(['server/api/threads/job-threads.ts']);
});

it("keeps a server's error listener attached while it accepts connections", () => {
  // A server created with no arguments is only used to find a free port.
  const creates = /\bcreate(?:Net|Adaptor)?Server\((?!\))/;
  const listening = sources.filter(({ text }) => /\.listen\(|\bstartListening\(/.test(text) && creates.test(text));
  expect(listening.length).toBeGreaterThan(6);
  const unhandled = listening
    .filter(({ text }) => !/\.on\('error'|\bstartListening\(/.test(text))
    .map(({ name }) => name);
  // Runs in a separate process that is allowed to crash.
  expect(unhandled).toEqual(['cli/dev/demo-service.ts']);
});

it('keeps listening after an accept error', async () => {
  const server: Server = createServer();
  const listening = new ListenerGroup();
  await listening.open([{ url: 'http://127.0.0.1:0', server, serves: 'test' }], (_url, error) => error);
  server.emit('error', new Error('accept EMFILE'));
  server.emit('error', new Error('accept EMFILE'));
  expect(server.listening).toBe(true);
  server.close();
});
