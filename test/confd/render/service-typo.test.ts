import { describe, expect, it } from 'vitest';
import { findServiceTypo } from '../../../confd/render/service-typo.ts';
import { RendererFixture } from '../renderer-fixture.ts';

describe('a template edit that changes its services', () => {
  const fixture = new RendererFixture();
  const register = (service: string, id: string) => fixture.put({ [`/services/${service}/${id}`]: '10.0.0.1:80' });
  const edit = (service: string) =>
    fixture.writeTemplate('x', `${service}:{{range service "${service}"}} {{.ID}}{{end}}`);

  async function start(allowEmptyServices: boolean) {
    await register('web', 'a');
    await edit('web');
    await fixture.writeResource('x', '[template]\nsrc = "x"\ndest = "OUT/x"');
    const renderer = fixture.start({ allowEmptyServices });
    await expect.poll(() => fixture.read('x')).toBe('web: a');
    return renderer;
  }

  it.each([
    ['replaces a service with an empty one', { web: true }, { wbe: false }, { dropped: 'web', added: 'wbe' }],
    ['replaces one of two', { web: true, db: true }, { wbe: false, db: true }, { dropped: 'web', added: 'wbe' }],
    ['adds an empty service', { web: true }, { web: true, db: false }, undefined],
    ['replaces a service with a running one', { web: true }, { db: true }, undefined],
    ['replaces an empty service', { web: false }, { db: false }, undefined],
    ['drops a service, and keeps an empty one', { web: true, db: false }, { db: false }, undefined],
  ])('is judged if it %s', (_name, accepted, edited, typo) => {
    expect(findServiceTypo(new Map(Object.entries(accepted)), new Map(Object.entries(edited)))).toEqual(typo);
  });

  it('waits until the new service has an instance, even if the old one loses its own', async () => {
    const renderer = await start(false);
    await edit('wbe');
    await expect.poll(() => renderer.status()[0]?.error?.message).toContain('replaces "web" with "wbe"');
    await register('web', 'b');
    await expect.poll(() => fixture.read('x')).toBe('web: a b');
    await fixture.client.delete('/services/web/', { prefix: true });
    await expect.poll(() => fixture.read('x')).toBe('web:');
    await register('wbe', 'c');
    await expect.poll(() => [fixture.read('x'), renderer.status()[0]?.state]).toEqual(['wbe: c', 'in sync']);
  });

  it('waits if only a tag is wrong', async () => {
    const renderer = await start(false);
    await edit('blu.web');
    await expect.poll(() => renderer.status()[0]?.error?.message).toContain('replaces "web" with "blu.web"');
    expect(fixture.read('x')).toBe('web: a');
  });

  it('is applied at once with --allow-empty-services', async () => {
    await start(true);
    await edit('wbe');
    await expect.poll(() => fixture.read('x')).toBe('wbe:');
  });
});
