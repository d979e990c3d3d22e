/** Shows the maintenance page. Its text is in `geo` variables, which are the only place where nginx does not interpret `$`. */
import type { ProxyBuild } from '../common/setup.ts';
import { MAINTENANCE_HEADERS, MAINTENANCE_TYPE } from '../includes/maintenance-page.ts';

/** A parameter is limited to 4 KiB, and a character takes up to four bytes. */
const PART = /.{1,1000}/gsu;

/** Returns quoted strings. */
export const splitPage = (html: string): string[] =>
  (html.match(PART) ?? []).map((part) => `"${part.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`);

const hasGeo = ({ details }: ProxyBuild): boolean => !details.includes('--without-http_geo_module');

/** For the `http` block. */
export const formatPageVariables = (build: ProxyBuild): string =>
  hasGeo(build)
    ? `
{{- range $at, $_ := .MaintenanceParts}}
geo $roster_page{{$at}} { default {{.}}; }
{{- end}}`
    : '';

/** For a location, which then inherits no header. */
export function formatPageResponse(build: ProxyBuild, ownHeaders: string): string {
  const headers = Object.entries(MAINTENANCE_HEADERS).map(([name, value]) => `add_header ${name} ${value} always;`);
  const body = hasGeo(build) ? ' "{{range $at, $_ := $.MaintenanceParts}}$roster_page{{$at}}{{end}}"' : '';
  return `types { } default_type "${MAINTENANCE_TYPE}"; ${[...headers, ownHeaders].join(' ')} return 503${body};`;
}
