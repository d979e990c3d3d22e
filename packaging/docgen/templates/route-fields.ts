/** The fields of a `routes` result. */

import { toGoFieldName } from '../../../confd/templates/go/template-data.ts';
import type { RoutedSite, RouteServer, SiteRoute } from '../../../confd/templates/sources/routes.ts';
import { formatCode, formatTable } from '../common/markdown.ts';

const SITE_FIELDS: Readonly<Record<keyof RoutedSite, string>> = {
  host: 'The host or wildcard. Empty for routes without a host, and for a site that only shields the subdomains of an assigned domain from them.',
  pattern: 'A regular expression, without anchors, for the lowercase host without its port and trailing dot.',
  exact: 'True if the site matches only `host` itself.',
  certificate: 'The path of a PEM file with the certificate chain and key for the host, or an empty string.',
  digest: "Changes with the site's routes and servers. `--route-probe-port` expects it as the response to a probe.",
  routesDigest:
    'Like `digest`, and also accepted by the probe, but it ignores the servers, so HAProxy needs no reload for them.',
  routes: 'The routes, in matching order. Can be empty for an assigned domain.',
};

const ROUTE_FIELDS: Readonly<Record<Exclude<keyof SiteRoute, 'canary'>, string>> = {
  path: 'The path, without a trailing slash, or `/`.',
  pattern: 'The path as a regular expression without anchors. Empty for `/`.',
  strip: 'True if the path must be removed from requests.',
  service: 'The service that receives the requests. **This is the only field with untrusted text**, so quote it.',
  upstream: 'A name that is unique to the route, and valid in nginx and HAProxy.',
  inherited: 'True if this is a wildcard or hostless route that another site defines. Define each upstream only once.',
  servers: 'The healthy and held instances with a positive weight. If there are none, answer 503.',
  weightedEndpoints: 'The endpoints, separated by spaces, and repeated in proportion to their weights to about 1%.',
  redirect: 'The host to which the route redirects, or empty. Such a route has no servers.',
  maintenance: 'True if the route has no servers because its service is in maintenance.',
  name: 'The route as `rosterctl route list` shows it, without options.',
  options: 'Always false here. A route that depends on [options](route-rules.md#your-own-template) has no servers.',
};

const SERVER_FIELDS: Readonly<Record<keyof RouteServer, string>> = {
  name: 'A name that is unique within the route, and valid in HAProxy.',
  endpoint: '`ip:port`, with an IPv6 address in brackets.',
  instanceId: "The instance's ID for logs: its first 128 characters, with `_` for any but letters, digits and `_.:-`.",
  ip: 'The registered address.',
  port: 'The registered port, as an integer.',
  weight: 'From 1 to 256. If an instance has a larger weight, all are scaled down.',
};

export function formatRouteFields(): string {
  const rows = Object.entries({ Site: SITE_FIELDS, Route: ROUTE_FIELDS, Server: SERVER_FIELDS }).flatMap(
    ([owner, fields]) =>
      Object.entries(fields).map(([name, text]) => [
        owner,
        formatCode(`.${toGoFieldName(name)}`),
        formatCode(name),
        text,
      ]),
  );
  return formatTable(['Of', 'Go', 'Handlebars', 'Description'], rows);
}
