/**
 * Catalog of all commands with their descriptions and modules. Each invocation loads only the module it needs, and
 * top-level help loads none. `load` returns a function that registers the group's commands and flags.
 */
import type { CommandGroup } from './command-group.ts';

/** Commands compatible with etcdctl (API 3) and etcdutl. */
export const V3_GROUPS: readonly CommandGroup[] = [
  {
    commands: {
      put: 'Writes a key',
      get: 'Reads a key or a range of keys',
      del: 'Deletes a key or a range of keys [key, range_end)',
    },
    load: async () => (await import('../etcdctl/v3/kv.ts')).addKvCommands,
  },
  {
    commands: { txn: 'Runs comparisons and requests in a single transaction' },
    load: async () => (await import('../etcdctl/v3/txn.ts')).addTxnCommand,
  },
  {
    commands: { watch: 'Watches keys or prefixes and prints their events' },
    load: async () => (await import('../etcdctl/v3/watch.ts')).addWatchCommand,
  },
  {
    commands: { lease: 'Grants, renews, revokes and lists leases' },
    load: async () => (await import('../etcdctl/v3/lease.ts')).addLeaseCommands,
  },
  {
    commands: {
      member:
        'Lists, adds, removes, updates and promotes cluster members; roster join adds and starts a member in one step',
    },
    load: async () => (await import('../etcdctl/v3/member.ts')).addMemberCommands,
  },
  {
    commands: { endpoint: 'Checks the status, health and KV hash of endpoints' },
    load: async () => (await import('../etcdctl/v3/endpoint.ts')).addEndpointCommands,
  },
  {
    commands: {
      compaction: 'Compacts the event history',
      alarm: 'Lists and disarms alarms',
      defrag: 'Defragments the storage of the members at the given endpoints',
      'move-leader': 'Transfers leadership to another member',
      downgrade: 'Validates, starts and cancels downgrades',
    },
    load: async () => (await import('../etcdctl/v3/maintenance.ts')).addMaintenanceCommands,
  },
  {
    commands: {
      snapshot: 'Saves or verifies a snapshot, or restores the whole store from a backup to a new data directory',
      hashkv: 'Prints the KV history hash of a snapshot file',
    },
    load: async () => (await import('../etcdctl/v3/snapshot.ts')).addSnapshotCommands,
  },
  {
    commands: { migrate: 'Copies data between running Roster or etcd clusters' },
    load: async () => (await import('../commands/migrate/command.ts')).addMigrateCommand,
  },
  {
    commands: { lock: 'Acquires a named lock', elect: 'Observes and participates in leader election' },
    load: async () => (await import('../etcdctl/v3/lock.ts')).addLockCommands,
  },
  {
    commands: {
      auth: 'Enables or disables authentication and shows its status',
      user: 'Manages users and their roles',
    },
    load: async () => (await import('../etcdctl/v3/user.ts')).addUserCommands,
  },
  {
    commands: { role: 'Manages roles and their permissions' },
    load: async () => (await import('../etcdctl/v3/role.ts')).addRoleCommands,
  },
  {
    commands: { check: 'Benchmarks cluster performance and memory usage' },
    load: async () => (await import('../etcdctl/v3/check.ts')).addCheckCommands,
  },
  {
    commands: { 'make-mirror': 'Mirrors a prefix to another cluster' },
    load: async () => (await import('../etcdctl/v3/make-mirror.ts')).addMakeMirrorCommand,
  },
  {
    commands: {
      version: 'Prints the version of rosterctl',
      options: 'Lists the global flags',
      completion: 'Generates completion scripts for bash, zsh and fish',
    },
    load: async () => {
      const { addAboutCommands } = await import('./about.ts');
      return (program, context) => addAboutCommands(program, context, listApis());
    },
    offline: true,
  },
];

/** Roster-specific commands with no etcdctl equivalent. */
export const ROSTER_GROUPS: readonly CommandGroup[] = [
  {
    commands: { history: 'Shows who changed a key or prefix, when and why' },
    load: async () => (await import('../commands/history/history.ts')).addHistoryCommand,
  },
  {
    commands: { deploy: 'Replaces the containers of a Compose service on this host' },
    load: async () => (await import('../commands/deploy/command.ts')).addDeployCommand,
  },
  {
    commands: { events: 'Shows what happened to services, releases, routes and keys' },
    load: async () => (await import('../commands/events/events.ts')).addEventsCommand,
  },
  {
    commands: { du: 'Shows key counts and sizes under a prefix, grouped by child' },
    load: async () => (await import('../commands/du/du.ts')).addDuCommand,
  },
  {
    commands: { diff: 'Compares a prefix with a directory, revision or another prefix' },
    load: async () => (await import('../commands/apply/diff.ts')).addDiffCommand,
    failure: 2,
  },
  {
    commands: {
      restore:
        'Undoes changes to a key or prefix, back to a revision or time; for releases use config rollback, for backups snapshot restore',
    },
    load: async () => (await import('../commands/restore/restore.ts')).addRestoreCommand,
  },
  {
    commands: { export: 'Exports keys and values as human-readable JSON' },
    load: async () => (await import('../commands/import-export/export.ts')).addExportCommand,
  },
  {
    commands: { import: 'Imports keys from a file created by export' },
    load: async () => (await import('../commands/import-export/import.ts')).addImportCommand,
  },
  {
    commands: { apply: 'Syncs a directory of files to the keys under a prefix' },
    load: async () => (await import('../commands/apply/apply.ts')).addApplyCommand,
    failure: 1,
  },
  {
    commands: {
      config:
        'Publishes, promotes and rolls back application configuration releases; shows rollouts; manages schemas and encrypts secrets',
    },
    load: async () => (await import('../commands/config/command.ts')).addConfigCommand,
  },
  {
    commands: {
      backup:
        'Backs up the store to a directory, once or repeatedly; roster init backup sets up a systemd timer for it',
    },
    load: async () => (await import('../commands/backup/command.ts')).addBackupCommand,
  },
  {
    commands: { top: 'Shows live load statistics for each member' },
    load: async () => (await import('../commands/diagnose/top.ts')).addTopCommand,
  },
  {
    commands: { service: 'Lists services and their health; drains and resumes instances' },
    load: async () => (await import('../commands/services/command.ts')).addServiceCommand,
  },
  {
    commands: { node: 'Lists, drains, resumes and revokes hosts (agents and renderers)' },
    load: async () => (await import('../commands/services/node-command.ts')).addNodeCommand,
  },
  {
    commands: { route: 'Lists load balancer routes with their services and status; moves them between services' },
    load: async () => (await import('../commands/services/route-command.ts')).addRouteCommand,
  },
  {
    commands: {
      certificate:
        'Lists the HTTPS certificates of load balancers with their expiry and status; imports, revokes and deletes them',
    },
    load: async () => (await import('../commands/certificates/command.ts')).addCertificateCommand,
  },
  {
    commands: {
      failing: 'Shows why services, routes (502, 503), rendered files, rollouts or certificates are failing',
    },
    load: async () => (await import('../commands/diagnose/failing.ts')).addFailingCommand,
  },
  {
    commands: { doctor: 'Diagnoses cluster problems and suggests fixes' },
    load: async () => (await import('../commands/diagnose/doctor.ts')).addDoctorCommand,
  },
  {
    commands: {
      token:
        'Creates, lists and revokes API tokens, and the join tokens with which agents and renderers enroll (see roster init)',
    },
    load: async () => (await import('../commands/tokens/command.ts')).addTokenCommands,
  },
  {
    commands: {
      login: 'Logs in to a cluster and saves it as the current context',
      logout: 'Removes the credential from the current context',
      context: 'Lists, selects and deletes saved clusters (contexts)',
    },
    load: async () => (await import('../commands/contexts/command.ts')).addContextCommands,
    managesContexts: true,
  },
];

/** Commands compatible with etcdctl under ETCDCTL_API=2. */
export const V2_GROUPS: readonly CommandGroup[] = [
  {
    commands: {
      set: 'Sets the value of a key',
      mk: 'Makes a new key with a given value',
      mkdir: 'Makes a new directory',
      setdir: 'Creates a new directory, or updates the TTL of an existing one',
      update: 'Updates an existing key with a given value',
      updatedir: 'Updates an existing directory',
      get: 'Retrieves the value of a key',
      ls: 'Retrieves a directory',
      rm: 'Removes a key or a directory',
      rmdir: 'Removes the key if it is an empty directory or a key-value pair',
    },
    load: async () => (await import('../etcdctl/v2/keys.ts')).addKeyCommands,
    offline: true,
  },
  {
    commands: { watch: 'Watches a key for changes', 'exec-watch': 'Watches a key and runs a command for each change' },
    load: async () => (await import('../etcdctl/v2/watch.ts')).addWatchCommands,
    offline: true,
  },
  {
    commands: {
      'cluster-health': 'Checks the health of the cluster',
      member: 'Lists, adds, removes and updates members',
    },
    load: async () => (await import('../etcdctl/v2/members.ts')).addMemberCommands,
    offline: true,
  },
  {
    commands: {
      user: 'Manages users and their roles',
      role: 'Manages roles and their permissions',
      auth: 'Enables or disables authentication',
    },
    load: async () => (await import('../etcdctl/v2/auth.ts')).addAuthCommands,
    offline: true,
  },
  {
    commands: { backup: 'Backs up a data directory', import: 'Imports an etcd 0.4 snapshot' },
    load: async () => (await import('../etcdctl/v2/backup.ts')).addBackupCommands,
    offline: true,
  },
];

export const listCommandNames = (groups: readonly CommandGroup[]): string[] =>
  groups.flatMap(({ commands }) => Object.keys(commands));

/** Returns the command groups for API 3 and API 2, in that order. */
export const listApis = (): (readonly CommandGroup[])[] => [[...V3_GROUPS, ...ROSTER_GROUPS], V2_GROUPS];
