/** nginx's access log formats. */
import { groupBy } from '../../../model/grouping.ts';
import { logsJson, type ProxySettings } from '../common/settings.ts';
import type { ProxySite } from '../common/sites.ts';

/** A longer key does not fit the default `map_hash_bucket_size`. */
const KEY_CHARS_MAX = 46;

const TEXT = `log_format roster '$remote_addr - $remote_user [$time_local] "$request" $status $body_bytes_sent "$http_referer" "$http_user_agent" '
                  'host="$host" route="$roster_route" instance="$upstream_addr" duration=$request_time request_id="$roster_id"';`;

const JSON_LINES = `log_format roster escape=json '{"time":"$time_iso8601","request_id":"$roster_id","client":"$remote_addr","method":"$request_method",'
                  '"host":"$host","uri":"$request_uri","status":$roster_code,"bytes":$bytes_sent,"duration":$request_time,'
                  '"route":"$roster_route","instance":"$roster_address","instance_id":"$roster_instance"}';`;

/** These follow global.conf, which may have settings for maps. nginx pads a missing status with zeros, which JSON forbids. */
const JSON_MAPS = String.raw`
map $status $roster_code { ~^0 0; default $status; }
map $upstream_addr $roster_address { "~(?<roster_last>\S+:[0-9]+)$" $roster_last; default ""; }
map $roster_address $roster_instance {
  default $roster_other;
{{- if $}}{{range .InstanceIds.Hashed}}
  {{.}}
{{- end}}{{end}}
}
map "$roster_route $roster_address" $roster_other {
  default "";
{{- if $}}{{range .InstanceIds.Searched}}
  {{.}}
{{- end}}{{end}}
}`;

export const formatLogFormat = (settings: ProxySettings): string => (logsJson(settings) ? JSON_LINES : TEXT);
export const formatLogMaps = (settings: ProxySettings): string => (logsJson(settings) ? JSON_MAPS : '');

/** Returns the maps' entries. An address that belongs to several instances is searched for along with its route. */
export function listInstanceIds(sites: readonly ProxySite[]): { hashed: string[]; searched: string[] } {
  const servers = sites
    .flatMap(({ routes }) => routes.filter(({ inherited }) => !inherited))
    .flatMap(({ name, servers }) => servers.map(({ endpoint, instanceId }) => ({ name, endpoint, instanceId })));
  const [hashed, searched] = [new Set<string>(), new Set<string>()];
  for (const [endpoint, alike] of groupBy(servers, ({ endpoint }) => endpoint)) {
    const isUnique = alike.every(({ instanceId }) => instanceId === alike[0]?.instanceId);
    for (const { name, instanceId } of alike) {
      if (isUnique && endpoint.length <= KEY_CHARS_MAX) hashed.add(`"${endpoint}" "${instanceId}";`);
      else searched.add(`"~^\\Q${name} ${endpoint}\\E$" "${instanceId}";`);
    }
  }
  return { hashed: [...hashed], searched: [...searched] };
}
