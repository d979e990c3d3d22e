/** The directives that split a route's requests during a canary analysis. See docs/reference/canary-analysis.md. */
import { ASSET_PATH } from '../../../model/routes/split.ts';

/** Follows the route's own match, so it must leave `$roster_key` to the later routes. Only a capture sets `$roster_canary`, like `$roster_id`. The dot is the route. */
export const CHOOSE_SIDE = String.raw`
{{- with .Canary}}
  set $roster_side "$roster_upstream $cookie_{{.Cookie}}";
  if ($roster_side ~ "^(?<roster_canary>\Q{{$name}}\E) {{.Token}}$") { set $roster_upstream {{$name}}.canary; }
  set $roster_side "$roster_upstream $request_id $uri";
  if ($roster_side ~* "^(?<roster_canary>\Q{{$name}}\E) {{.DrawPattern}}(?!.*${ASSET_PATH})") { set $roster_upstream {{$name}}.canary; }
{{- end}}`;

export const ADD_COOKIE = 'add_header Set-Cookie $roster_canary_cookie always;';

/** The last address is that of the instance that answered, which is not a canary if none could be reached. */
export const CHOOSE_COOKIE = String.raw`
{{- with .CanaryUpstreams}}
map "$roster_canary $status $sent_http_content_type $upstream_addr" $roster_canary_cookie {
{{- range .}}
  "~^\Q{{.Name}}\E 5" "{{.Canary.UnpinCookie}}";
  "~*^\Q{{.Name}}\E ... text/html.* (?:{{range $at, $_ := .Canary.Servers}}{{if $at}}|{{end}}\Q{{.Endpoint}}\E{{end}})$" "{{.Canary.PinCookie}}";
{{- end}}
}
${ADD_COOKIE}
{{- end}}`;

/** Each side serves if the other cannot be reached. `pool` ends an upstream. The dot is the upstream. */
export const formatSides = (pool: string): string => `
upstream {{.Name}} { {{- range .Canary.Baseline}}
  server {{.Endpoint}} weight={{.Weight}} max_fails=3 fail_timeout=2s;{{end}}{{range .Servers}}
  server {{.Endpoint}} weight={{.Weight}} max_fails=0 backup;{{end}}${pool}
}
upstream {{.Name}}.canary { {{- range .Canary.Servers}}
  server {{.Endpoint}} weight={{.Weight}} max_fails=1 fail_timeout=1s;{{end}}{{range .Canary.Baseline}}
  server {{.Endpoint}} weight={{.Weight}} max_fails=0 backup;{{end}}${pool}
}`;
