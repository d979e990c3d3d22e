/** The `routes` and `certificates` template functions. */
import { GoCallError } from '../../../lib/go-template/errors.ts';
import { countRouteSteps, type RouteSource } from '../sources/routes.ts';
import type { RenderContext, RenderFunction } from './render-context.ts';
import { toGoValue } from './template-data.ts';

function requireRouteSource({ routes }: RenderContext): RouteSource {
  if (routes === undefined) throw new GoCallError('routes are not available here');
  return routes;
}

export const routeFunctions: Readonly<Record<string, RenderFunction>> = {
  routes: {
    parameters: [],
    lists: 'instances',
    run: (_, context) => {
      const sites = requireRouteSource(context).sites();
      context.budget.spend(countRouteSteps(sites));
      return toGoValue(sites, 'Site');
    },
  },
  certificates: {
    parameters: [],
    run: (_, context) => {
      const certificates = requireRouteSource(context).certificates();
      return certificates === undefined ? null : toGoValue(certificates, 'Certificates');
    },
  },
};
