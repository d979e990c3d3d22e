/**
 * Templates and the `env` backend read arbitrary environment variables, so a `CONFD_*` variable with a generic name may
 * belong to the user. Only settings whose absence is safe are listed here.
 */
import type { Environment } from '../../lib/flags/environment.ts';
import { PROXY_NAMES } from '../proxies/common/settings.ts';

interface Rule {
  readonly fits: (text: string, hasProxy: boolean) => boolean;
  readonly reason: string;
}

const isProxyName = (text: string): boolean => PROXY_NAMES.some((name) => name === text);
const PROXY_SETTING: Rule = { fits: (_text, hasProxy) => hasProxy, reason: 'it requires --proxy' };

const RULES: Readonly<Record<string, Rule>> = {
  CONFD_PROXY: { fits: isProxyName, reason: `it is not one of ${PROXY_NAMES.join(', ')}` },
  CONFD_PROXY_HTTP_PORT: PROXY_SETTING,
  CONFD_PROXY_HTTPS_PORT: PROXY_SETTING,
  CONFD_PROXY_LOG_FORMAT: PROXY_SETTING,
  // A URL has a colon too.
  CONFD_TEMPLATE: { fits: (text) => /^[^:]+:(?!\/\/)[^:]/.test(text), reason: 'it is not SRC:DEST[:COMMAND]' },
  CONFD_LABEL: { fits: (text) => /^[^=]+=/.test(text), reason: 'it is not KEY=VALUE' },
};

/** Removes the variables that cannot be meant for their flag. The warnings omit the values, which may be secret. */
export function omitForeignVariables(
  environment: Environment,
  hasProxy: boolean,
): { variables: Environment; warnings: string[] } {
  const variables = { ...environment };
  const warnings: string[] = [];
  for (const [name, { fits, reason }] of Object.entries(RULES)) {
    const text = environment[name];
    if (!text || fits(text, hasProxy)) continue;
    variables[name] = undefined;
    warnings.push(`${name} is ignored as a setting, because ${reason}`);
  }
  return { variables, warnings };
}
