import type { Context } from '../../context/context.ts';

/** Warns if the environment keeps later commands from using the current context. */
export function warnIfOverridden(context: Context): void {
  const variable = ['ETCDCTL_ENDPOINTS', 'ETCDCTL_DISCOVERY_SRV', 'ETCDCTL_CONTEXT'].find(
    (name) => context.io.env[name],
  );
  if (variable !== undefined) context.warn(`Warning: commands ignore the current context while ${variable} is set`);
}
