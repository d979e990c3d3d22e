/** The rules for snippets in docs/reference/route-rules.md, written naively and without the implementation. */
import { posix } from 'node:path';
import * as fc from 'fast-check';
import * as oracle from '../../model/routes/oracle.ts';
import type { Reply } from './balancer.ts';

/** The first two work. The clashing ones work only alone. */
export const SNIPPETS = ['a', 'b', 'clash1', 'clash2', 'broken', 'missing'] as const;
/** Its instances are always healthy, so that all of them can be held. */
export const HELD_SERVICE = 's0';

const option = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom(':use=a', ':use=b') },
  { weight: 2, arbitrary: fc.constantFrom(':sticky', ':timeout=90s', ':use=clash1', ':use=clash2') },
  {
    weight: 2,
    arbitrary: fc.constantFrom(':use=broken', ':use=missing', ':use=clash2:use=clash1', oracle.MISSPELLED_OPTION),
  },
);

/** Few services, hosts and paths, so that instances disagree and routes overlap. */
export const declarations: fc.Arbitrary<oracle.Declaration[]> = fc
  .array(
    fc.record({
      service: fc.constantFrom(HELD_SERVICE, 's1'),
      host: fc.constantFrom(
        'a.localhost',
        'b.localhost',
        'a.b.localhost',
        'b.b.localhost',
        '*.b.localhost',
        '*.a.localhost',
        '',
      ),
      path: fc.constantFrom('', '', '', '/x', '/x', '/y', '/x/y', '/x/y', '/Y', '/x.y'),
      strip: fc.constantFrom(false, false, true),
      isHealthy: fc.constantFrom(true, true, true, true, false),
      options: fc.array(option, { maxLength: 2 }),
    }),
    { minLength: 30, maxLength: 30 },
  )
  .map((all) =>
    all.map((each, at) => ({
      ...each,
      isHealthy: each.isHealthy || each.service === HELD_SERVICE,
      // Open roots are what a disguised path would reach.
      options: each.path === '' && at % 3 > 0 ? [] : each.options,
    })),
  );

const segment = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom('x', 'x', 'y', 'x.y', 'z') },
  { weight: 3, arbitrary: fc.constantFrom('X', 'Y', 'x;p', 'y;', ';p', 'x%3Bp', '%58', '%78', '') },
  { weight: 1, arbitrary: fc.constantFrom('..;', '.;p', '%2e%2e;', '..', 'x;p%2Fz', 'x;p\\z') },
);
const separator = fc.oneof(
  { weight: 8, arbitrary: fc.constant('/') },
  { weight: 1, arbitrary: fc.constantFrom('\\', '%5C') },
);

export const request = fc.record({
  host: oracle.hostHeader,
  url: fc
    .tuple(segment, fc.array(fc.tuple(separator, segment), { maxLength: 2 }), fc.constantFrom('', '', '?q=;\\..;/X'))
    .map(([first, rest, query]) => `/${first}${rest.flat().join('')}${query}`),
});

/** Applies the normalizations in every order and selection. */
function listReadings(path: string): Set<string> {
  const steps = [
    (text: string) => decodeURIComponent(text),
    (text: string) => text.replaceAll('\\', '/'),
    (text: string) => text.replace(/;[^/]*/g, ''),
    (text: string) => posix.normalize(text),
  ];
  const readings = new Set([path]);
  for (const reading of readings) for (const step of steps) readings.add(step(reading));
  return readings;
}

/** `all` are in the order of registration. Returns what is wrong with the reply, or else the rule that explains it. */
export function judge(
  all: readonly oracle.Declaration[],
  { host, url }: { host: string; url: string },
  { status, service, headers = {}, url: received }: Reply,
  appliesOptions: boolean,
): { fault: string } | { rule: string } {
  const listOptions = (route: oracle.Declaration): string[] => {
    const isPeer = (each: oracle.Declaration) =>
      each.service === route.service && each.host === route.host && each.path === route.path;
    const peers = all.filter((each) => isPeer(each) && !oracle.isMisspelled(each));
    const inUse = peers.filter(({ isHealthy }) => isHealthy);
    return (inUse.length > 0 ? inUse : peers).flatMap(({ options = [] }) => options);
  };
  const listSnippets = (route: oracle.Declaration) =>
    listOptions(route)
      .join('')
      .match(/(?<=use=)\w+/g) ?? [];
  const isProtected = (route: oracle.Declaration) => oracle.isMisspelled(route) || listSnippets(route).length > 0;
  const expect = (rule: string, isMet: boolean) =>
    isMet ? { rule } : { fault: `${rule}, but got ${status} ${service}` };

  const path = url.split('?')[0]!;
  const routes = oracle.listRoutes(all, {}, host);
  const route = routes.find((each) => oracle.isUnder(each.path, path));
  const exposed = [...listReadings(path)].flatMap((reading) => {
    const exact = routes.find((each) => oracle.isUnder(each.path, reading));
    const alike = routes.filter((each) => oracle.isUnder(each.path.toLowerCase(), reading.toLowerCase()));
    const tied = alike.filter((each) => each.host === alike[0]!.host && each.path.length === alike[0]!.path.length);
    return [exact ?? [], tied].flat().filter((each) => each !== route && isProtected(each));
  });
  if (!appliesOptions) {
    const hidden = [
      ...exposed,
      ...(route && (oracle.isMisspelled(route) || listOptions(route).length > 0) ? [route] : []),
    ];
    return expect(hidden.length > 0 ? 'hidden' : 'other', !hidden.some((each) => each.service === service));
  }
  if (exposed.length > 0) return expect('disguised', status === 400);
  const isIrregular =
    /[;\\%A-Z]|\/\//.test(path) ||
    routes.some((each) => /[A-Z]/.test(each.path) && oracle.isUnder(each.path.toLowerCase(), path));
  if (status === 400 && isIrregular) return { rule: 'irregular' };
  const plain = oracle.predict(all, {}, host, url);
  if (plain.status !== 200) return expect(`${plain.status}`, status === plain.status);
  const snippets: string[] = listSnippets(route!);
  const has = (name: string) => snippets.includes(name);
  if (has('broken') || has('missing') || (has('clash1') && has('clash2'))) return expect('refused', status === 503);
  const applied = SNIPPETS.filter((name) => headers[`x-snippet-${name}`] === 'applied');
  const isServed = service === plain.service && (isIrregular || received === plain.url);
  return expect(snippets.length > 0 ? 'protected' : 'open', isServed && applied.join() === SNIPPETS.filter(has).join());
}
