import { describe, expect, it } from 'vitest';
import { PROXIES } from '../../../../confd/proxies/proxies.ts';
import { renderSample } from '../sample-sites.ts';

describe.each([
  ['nginx', '1.22.1'],
  ['nginx', '1.31.1'],
  ['haproxy', '2.6.12'],
] as const)('%s %s', (name, version) => {
  const render = (...routes: string[]): string =>
    renderSample(name, { version, services: { web: ['a.test', 'z.test'], api: routes } });
  const skipsCheck = (before: string, after: string): boolean =>
    PROXIES[name].staysValid!(Buffer.from(before), Buffer.from(after), new Map());

  it('skips the check for another address', () => {
    const text = render('b.test/api:strip');
    expect(skipsCheck(text, text.replaceAll(' 10.0.1.1:80 weight', ' [fd00::1]:8080 weight'))).toBe(true);
  });

  it('checks a file that names a CA, unless a reload follows anyway', () => {
    const text = render('b.test:https');
    expect(skipsCheck(text, text.replaceAll(' 10.0.0.1:80 weight', ' 10.0.0.9:80 weight'))).toBe(name === 'nginx');
  });

  it('checks a server with a hostname', () => {
    const text = render('b.test');
    expect(skipsCheck(text, text.replaceAll(' 10.0.1.1:80 weight', ' db.internal:80 weight'))).toBe(false);
  });

  it.each(['b.test/api', 'b.test:sticky', 'b.test:https', 'b.test:redirect=a.test', 'b.example.com'])(
    'checks the new route %s',
    (route) => expect(skipsCheck(render(), render(route))).toBe(false),
  );

  // Without lookup tables, HAProxy's frontend lists the hosts.
  it('skips the check for plain routes, unless they change other rules', () => {
    const hosts = Array.from({ length: 14 }, (_, n) => `h${n}.test`);
    expect(skipsCheck(render(), render(...hosts))).toBe(name === 'nginx');
  });
});
