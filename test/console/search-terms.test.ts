import { expect, it } from 'vitest';
import { matchesRoute, parseSearchTerms } from '../../console/screens/services/search-terms.ts';
import { parseRouteOrPlaceholder } from '../../model/routes/route.ts';

const ROUTES = ['/', '/api', '*.corp.test/api:strip', 'a.corp.test', 'b.test/Docs:stiky', 'xn--bcher-kva.test'];

it.each([
  ['a.corp.test', ['*.corp.test/api:strip', 'a.corp.test']],
  ['x.corp.test.:8443', ['*.corp.test/api:strip']],
  ['x.y.corp.test', []],
  ['x.corp.test strip', ['*.corp.test/api:strip']],
  ['x.corp.test/ap', ['/', '*.corp.test/api:strip']],
  ['https://x.corp.test/api/v1?a=b', ['/', '/api', '*.corp.test/api:strip']],
  ['https://x.corp.test/apis', ['/']],
  ['https://b.test/Docs/a', ['/', 'b.test/Docs:stiky']],
  ['/api/v1', ['/api', '*.corp.test/api:strip']],
  ['bücher.test', ['xn--bcher-kva.test']],
  ['10.0.0.7:80', []],
  ['https://', []],
])('finds the routes for %s', (query, expected) => {
  const terms = parseSearchTerms(query);
  const isMatch = (text: string) =>
    terms.every((term) => matchesRoute(term, text.toLowerCase(), parseRouteOrPlaceholder(text)));
  expect(ROUTES.filter(isMatch)).toEqual(expected);
});
