import { describe, expect, it } from 'vitest';
import { gatherServices } from '../../../registrator/agent/service-collector.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import type { Sink } from '../../../registrator/service/sink.ts';
import type { Source } from '../../../registrator/sources/source.ts';
import { createRecordingLog } from '../store.ts';

const service = (name: string, id: string): AgentService => ({
  id,
  name,
  ip: '10.0.0.7',
  port: 80,
  protocol: 'tcp',
  state: 'up',
  tags: [],
  attrs: {},
  origin: 'test',
});

/** Registers the services twice, as after a resync. */
async function register(...services: AgentService[]) {
  const log = createRecordingLog();
  let sink: Sink | undefined;
  const source: Source = {
    name: 'test',
    start(target) {
      sink = target;
      sink.set('test:1', services);
      sink.ready();
    },
    async close() {},
  };
  const gathered = gatherServices({ hostname: 'h1', sources: [source] }, log, () => {});
  await gathered.ready;
  sink!.set('test:1', [...services].reverse());
  const registered = gathered.state.services().size;
  await gathered.close();
  return { registered, warnings: log.lines.filter((line) => line.startsWith('warn')).length, reasons: log.reasons };
}

describe('a service whose name or ID a proxy would reject', () => {
  it.each([
    ['a space', 'my shop', 'the id "my shop" contains special characters'],
    ['a quote', 'my"shop', 'the id "my\\"shop" contains special characters'],
    ['a shell metacharacter', 'shop$(id)', 'the id "shop$(id)" contains special characters'],
    ['a semicolon', 'shop;id', 'the id "shop;id" contains special characters'],
    ['a non-ASCII letter', 'caf\u00e9', 'the id "caf\u00e9" contains special characters'],
    ['an invisible character', 'shop\u200b', 'the id "shop\u200b" contains a zero-width space (U+200B)'],
  ])('is registered with one warning if it has %s', async (_what, id, reason) => {
    expect(await register(service('shop', id))).toEqual({ registered: 1, warnings: 1, reasons: [reason] });
    const asName = { registered: 1, warnings: 1, reasons: [reason.replace('the id', 'the name')] };
    expect(await register(service(id, 'a'))).toEqual(asName);
  });

  it('logs no warning for agent-generated IDs', async () => {
    const ids = ['h1:web-1:8080:udp', 'h1.example:web_1:80@[2001:db8::7]:80', 'h1:web:80@10.0.0.7:80'];
    const found = await register(...ids.map((id) => service('web-80', id)));
    expect(found).toEqual({ registered: 3, warnings: 0, reasons: [] });
  });
});
