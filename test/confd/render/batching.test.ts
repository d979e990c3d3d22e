import { describe, expect, it } from 'vitest';
import type { Timing } from '../../../confd/render/reload-group.ts';
import { defaults } from '../../../core/wire/binary.ts';
import { PutRequest } from '../../../core/wire/messages.ts';
import { Workshop } from '../workshop.ts';

const FOREVER = { waitMinMs: 3_600_000, waitMaxMs: 3_600_000 };

describe('change batching', () => {
  const shop = new Workshop();

  async function define(name: string, template: string, fields = ''): Promise<void> {
    await shop.template(name, template);
    await shop.resource(name, `[template]\nsrc = "${name}"\ndest = "OUT/${name}"\nkeys = ["/a", "/z"]\n${fields}`);
  }

  async function start(timing: Partial<Timing>): Promise<void> {
    await shop.put({ '/a': '0', '/z': '0' });
    await new Promise<void>((onReady) => void shop.start({ timing, onReady }));
  }

  /** A new resource is rendered without delay, so its file proves that the renderer has received the value. */
  async function expectReceived(value: string): Promise<void> {
    await define('witness', '{{getv "/a"}}');
    await expect.poll(() => shop.read('witness')).toBe(value);
  }

  it('renders an isolated change immediately and batches the next one', async () => {
    await define('file', '{{getv "/a"}}');
    await start(FOREVER);
    await shop.put({ '/a': '1' });
    await expect.poll(() => shop.read('file')).toBe('1');
    await shop.put({ '/a': '2' });
    await expectReceived('2');
    expect(shop.read('file')).toBe('1');
  });

  it.each([
    ['a reload', '', 'reload_cmd = "true"', true],
    ['a check', '', 'check_cmd = "true"', true],
    ['services', '{{range service "web"}}{{end}}', '', true],
    ['an explicit wait', '', '', false],
  ])('batches even the first change with %s', async (_name, template, fields, leadingEdge) => {
    await define('file', `{{getv "/a"}}${template}`, fields);
    await start({ ...FOREVER, leadingEdge });
    await shop.put({ '/a': '1' });
    await expectReceived('1');
    expect(shop.read('file')).toBe('0');
  });

  it('writes once for a transaction that arrives on two watches', async () => {
    await define('file', '{{getv "/a"}}{{getv "/z"}}');
    await start(FOREVER);
    const put = (key: string) => ({ request_put: { ...defaults(PutRequest), key, value: Buffer.from('1') } });
    await shop.client.txn({ success: [put('/a'), put('/z')] });
    await expect.poll(() => shop.read('file')).toBe('11');
    await shop.stop();
    expect(shop.renders).toHaveLength(2);
  });
});
