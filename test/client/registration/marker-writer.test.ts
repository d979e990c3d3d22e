import { expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../client/index.ts';
import { MarkerWriter } from '../../../client/registration/marker-writer.ts';
import { MARKERS_PREFIX } from '../../../model/services/hold-marker.ts';
import { startEmbedded } from '../../support/embedded.ts';

it('detects a restore that only undoes a retraction and leaves the writer record unchanged', async () => {
  const store = await startEmbedded();
  const client = new Client({ endpoints: [store.endpoint] });
  onTestFinished(async () => {
    client.close();
    await store.stop();
  });
  const onReset = vi.fn();
  const writer = new MarkerWriter(client, 'h1', { onReset });
  const leases = new Map([['/services/', 1n]]);
  const instances = new Map([['web/a', { ip: '10.0.0.1', port: 80, protocol: 'tcp', attrs: {}, leases } as const]]);
  await writer.publish(instances, true, {});
  const [marker] = (await client.getPrefix(MARKERS_PREFIX)).kvs;

  await writer.retract(new Set(), {});
  await client.put(`${MARKERS_PREFIX}web/a`, marker!.value, { lease: marker!.lease });

  expect(await writer.publish(new Map(), true, {})).toBe(false);
  expect(onReset).toHaveBeenCalledOnce();
  expect(await writer.publish(new Map(), true, {})).toBe(true);
  expect((await client.getPrefix(MARKERS_PREFIX)).kvs).toEqual([]);
});
