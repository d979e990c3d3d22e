/** The rules that split a backend's requests during a canary analysis. See docs/reference/canary-analysis.md. */
import { ASSET_PATH } from '../../../model/routes/split.ts';
import { DRAW_RANGE } from '../../routes/canary-view.ts';

/**
 * The canaries are backups, so they get only the requests that name them, unless the baseline is down. A request for a canary
 * that is down goes to the baseline. The dot is the route's `Canary`.
 */
export const formatCanaryRules = (serverName: string): string => `
  option allbackups
  acl roster_drawn var(txn.canary) -m found
  http-request set-var(txn.canary) rand({{len .Servers}}) if { req.cook({{.Cookie}}) -m str {{.Token}} }
  http-request set-var(txn.canary) rand({{len .Servers}}) if { rand(${DRAW_RANGE}) -m int lt {{.Threshold}} } !{ path -m reg -i '${ASSET_PATH}' }
{{- range $at, $_ := .Servers}}
  acl roster_canary srv_name -m str ${serverName}
  use-server ${serverName} if { var(txn.canary) -m int eq {{$at}} }
{{- end}}
  http-after-response add-header Set-Cookie "{{.PinCookie}}" if roster_canary { status lt 500 } { res.hdr(content-type) -m beg -i text/html }
  http-after-response add-header Set-Cookie "{{.UnpinCookie}}" if roster_drawn { status ge 500 }`;
