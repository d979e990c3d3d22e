/** Help text for `roster` itself and for `roster dev`, whose module is too large to load for it. */

export const ROSTER_HELP = `usage: roster COMMAND [flags]

  serve         run a cluster member with etcd-compatible APIs and flags
  registrator   register services from Docker, files, or a wrapped command
                (registrator exec -- COMMAND)
  exec          run a command with its configuration as environment variables
  confd         render configuration files from keys and keep them up to date
  dev           run a local demo with a cluster, an agent, and a renderer
  tls           create, renew and revoke certificates for members and users
  init          configure a member, agent, renderer, or backups on this host
  join          add this host to a running cluster, or replace a dead member
  config        show the effective roster serve settings and their sources
  gateway       forward TCP connections to cluster members
  grpc-proxy    run a proxy that caches reads and coalesces watches and
                lease renewals
  snapshot      verify a snapshot or restore it to a new data directory
  convert       convert an etcd data directory
  recover       check a stopped member's data directory, or recover from a lost
                write-ahead log
  version       print version information

Run roster COMMAND --help to list a command's flags.
`;

export const DEV_HELP = `usage: roster dev

Runs a demo with a single-member cluster, agents, renderers and sample services,
and prints their activity. Takes no flags. Press Ctrl-C to stop.

The cluster listens on port 2379, or on a free port if 2379 is in use. All files
are kept in a temporary directory under $TMPDIR (default: /tmp), which is
removed on exit.
`;
