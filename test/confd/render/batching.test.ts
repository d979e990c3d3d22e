import { describe, expect, it } from 'vitest';
import type { ReloadTiming } from '../../../confd/render/reload-group.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { PutRequest } from '../../../core/wire/messages.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const ONE_HOUR_WAIT = { waitMinMs: 3_600_000, waitMaxMs: 3_600_000 };

describe('change batching', () => {
  const fixture = new RendererFixture();

  async function define(name: string, template: string, fields = ''): Promise<void> {
    await fixture.writeTemplate(name, template);
    await fixture.writeResource(
      name,
      `[template]\nsrc = "${name}"\ndest = "OUT/${name}"\nkeys = ["/a", "/z"]\n${fields}`,
    );
  }

  async function start(timing: Partial<ReloadTiming>): Promise<void> {
    await fixture.put({ '/a': '0', '/z': '0' });
    await new Promise<void>((onReady) => void fixture.start({ timing, onReady }));
  }

  /** A new resource is rendered without delay, so its file proves that the renderer has received the value. */
  async function expectReceived(value: string): Promise<void> {
    await define('witness', '{{getv "/a"}}');
    await expect.poll(() => fixture.read('witness')).toBe(value);
  }

  it('renders an isolated change immediately and batches the next one', async () => {
    await define('file', '{{getv "/a"}}');
    await start(ONE_HOUR_WAIT);
    await fixture.put({ '/a': '1' });
    await expect.poll(() => fixture.read('file')).toBe('1');
    await fixture.put({ '/a': '2' });
    await expectReceived('2');
    expect(fixture.read('file')).toBe('1');
  });

  it.each([
    ['a reload', '', 'reload_cmd = "true"', true],
    ['a check', '', 'check_cmd = "true"', true],
    ['services', '{{range service "web"}}{{end}}', '', true],
    ['an explicit wait', '', '', false],
  ])('batches even the first change with %s', async (_name, template, fields, leadingEdge) => {
    await define('file', `{{getv "/a"}}${template}`, fields);
    await start({ ...ONE_HOUR_WAIT, leadingEdge });
    await fixture.put({ '/a': '1' });
    await expectReceived('1');
    expect(fixture.read('file')).toBe('0');
  });

  it('writes once for a transaction that arrives on two watches', async () => {
    await define('file', '{{getv "/a"}}{{getv "/z"}}');
    await start(ONE_HOUR_WAIT);
    const put = (key: string) => ({
      request_put: { ...createDefaultMessage(PutRequest), key, value: Buffer.from('1') },
    });
    await fixture.client.txn({ success: [put('/a'), put('/z')] });
    await expect.poll(() => fixture.read('file')).toBe('11');
    await fixture.stop();
    expect(fixture.renders).toHaveLength(2);
  });
});
