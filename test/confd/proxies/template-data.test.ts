import { expect, it } from 'vitest';
import { DEFAULT_PROXY_SETTINGS } from '../../../confd/proxies/common/settings.ts';
import { NO_INCLUDES } from '../../../confd/proxies/includes/include-files.ts';
import { buildTemplateData } from '../../../confd/proxies/template-data.ts';

it('computes a field only if a template reads it, and only once', () => {
  const saved: string[] = [];
  const { data } = buildTemplateData({
    settings: { ...DEFAULT_PROXY_SETTINGS, name: 'haproxy' },
    routes: {
      sites: () => [],
      sitesWithOptions: () => [],
      ports: () => [],
      certificates: () => undefined,
      certificateChoices: () => new Map(),
    },
    includes: NO_INCLUDES,
    judge: undefined,
    standalone: undefined,
    saveTable: (_text, extension) => `/table-${saved.push(extension)}`,
    definesRequestIds: true,
    appliesRedirects: true,
  });
  expect([data.routeMap, data.routeMap]).toEqual(['/table-1', '/table-1']);
  expect(saved).toEqual(['map']);
});
