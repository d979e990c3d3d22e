import { readFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { openTab, startChromium } from '../../console/chromium.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { findPeer } from '../../support/peers.ts';

const path = findPeer('chromium');
const PAGE = `<title>shop</title><script type="module">
  import { connect } from '/index.js';
  window.connect = connect;
</script>`;

describe.skipIf(path === undefined)('browser client on a cross-origin page', () => {
  const modules = fileURLToPath(new URL('../../../dist/client/browser', import.meta.url));
  let store: EmbeddedStore;
  let browser: Browser;
  let pageServer: Server;
  beforeAll(async () => {
    pageServer = createServer((request, response) => {
      if (request.url === '/') response.setHeader('content-type', 'text/html').end(PAGE);
      else {
        response.setHeader('content-type', 'text/javascript');
        void readFile(modules + request.url).then(
          (text) => response.end(text),
          () => response.writeHead(404).end(),
        );
      }
    });
    await new Promise<void>((resolve) => pageServer.listen(0, '127.0.0.1', resolve));
    [store, browser] = await Promise.all([startEmbedded(), startChromium(path!)]);
  });
  afterAll(async () => {
    await browser?.close();
    await store?.stop();
    pageServer.closeAllConnections();
    await new Promise((resolve) => pageServer.close(resolve));
  });

  it('loads as an ES module without a build step', async () => {
    const { page } = await openTab(browser, `http://127.0.0.1:${(pageServer.address() as AddressInfo).port}/`);
    const seen = await page.evaluate(async (url) => {
      const { connect } = globalThis as unknown as typeof import('../../../client/browser/index.ts');
      const client = connect(url);
      const revision = await client.put('shop/open', 'no', { ifRevision: 0 });
      const values: string[] = [];
      for await (const change of client.watch('shop/', { prefix: true, initial: true })) {
        if (change.type === 'delete') break;
        values.push(change.value);
        if (change.value === 'no') await client.put('shop/open', 'yes', { ifRevision: revision });
        else await client.delete('shop/open');
      }
      return values;
    }, `http://${store.endpoint}`);
    expect(seen).toEqual(['no', 'yes']);
  });
});
