import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { TestProcess } from '../../../e2e/discovery/harness.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { findPeer } from '../../../support/peers.ts';
import { freePort } from '../../../support/ports.ts';

const nginx = findPeer('nginx');
const base64 = (text: string) => Buffer.from(text).toString('base64');

/** nginx buffers responses by default, so streaming responses must disable buffering. */
describe.skipIf(nginx === undefined)('behind nginx with proxy_pass and no other settings', () => {
  let directory: string;
  let server: EmbeddedStore;
  let proxy: TestProcess;
  let url: string;
  /** Aborts the streams at the end of each test. */
  let controller: AbortController;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-nginx-'));
    server = await startEmbedded();
    const port = await freePort();
    url = `http://127.0.0.1:${port}`;
    const tempPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
      (n) => `${n}_temp_path ${directory}/${n};`,
    );
    await writeFile(
      join(directory, 'nginx.conf'),
      `daemon off; worker_processes 1; pid ${directory}/nginx.pid;
events { worker_connections 64; }
http {
  access_log off; ${tempPaths.join(' ')}
  server { listen 127.0.0.1:${port}; location / { proxy_pass http://${server.endpoint}; } }
}
`,
    );
    proxy = new TestProcess(nginx!, [
      '-p',
      directory,
      '-e',
      `${directory}/error.log`,
      '-c',
      join(directory, 'nginx.conf'),
    ]);
    await vi.waitFor(async () => expect((await fetch(`${url}/health`)).status).toBe(200), { timeout: 10_000 });
  });
  afterAll(async () => {
    await proxy?.kill('SIGTERM');
    await server?.stop();
    await rm(directory, { recursive: true, force: true });
  });
  beforeEach(() => {
    controller = new AbortController();
    return () => controller.abort();
  });

  /** Sends a request and accumulates the response as it arrives. */
  async function openStream(path: string, init: RequestInit = {}): Promise<{ text: string }> {
    const response = await fetch(url + path, { ...init, signal: controller.signal });
    const received = { text: '' };
    void (async () => {
      for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) received.text += chunk;
    })().catch(() => {});
    return received;
  }
  const post = (path: string, body: object) => openStream(path, { method: 'POST', body: JSON.stringify(body) });
  const put = (key: string, value: string) =>
    fetch(`http://${server.endpoint}/v3/kv/put`, {
      method: 'POST',
      body: JSON.stringify({ key: base64(key), value: base64(value) }),
    });

  it('/v3/watch delivers each event immediately', async () => {
    const watch = await post('/v3/watch', { create_request: { key: base64('a') } });
    await expect.poll(() => watch.text).toContain('"created":true');
    for (const value of ['one', 'two']) {
      await put('a', value);
      await expect.poll(() => watch.text).toContain(base64(value));
    }
  });

  it('/v3/lease/keepalive responds immediately', async () => {
    const granted = await fetch(`${url}/v3/lease/grant`, { method: 'POST', body: '{"TTL":"600"}' });
    const { ID } = (await granted.json()) as { ID: string };
    const renewal = await post('/v3/lease/keepalive', { ID });
    await expect.poll(() => renewal.text).toContain(`"ID":"${ID}"`);
  });

  it('a v2 watch delivers each event immediately', async () => {
    const stream = await openStream('/v2/keys/b?wait=true&stream=true&recursive=true');
    for (const value of ['one', 'two']) {
      await fetch(`http://${server.endpoint}/v2/keys/b/c`, { method: 'PUT', body: new URLSearchParams({ value }) });
      await expect.poll(() => stream.text).toContain(`"value":"${value}"`);
    }
  });

  it('a /kv watch delivers each event immediately', async () => {
    const watch = await openStream('/kv/c?watch');
    await expect.poll(() => watch.text).toContain('watching');
    await put('c', 'one');
    await expect.poll(() => watch.text).toContain('one');
  });
});
