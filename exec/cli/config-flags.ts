/** Configuration flags for a wrapped command, shared by `roster exec` and `roster registrator exec`. */
import { constants } from 'node:os';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { parseKeyPart } from '../../client/flags/key-part.ts';
import { asUsageError } from '../../client/flags/store-flags.ts';
import type { KeyCalls } from '../../client/kv/key-calls.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import {
  collectAttribute,
  createIntegerRangeParser,
  parseDurationFlag,
  toRepeatableParser,
} from '../../lib/cli/values.ts';
import { formatDuration } from '../../lib/flags/duration.ts';
import type { Logger } from '../../lib/log/log.ts';
import { STOP_TIMEOUT_MS } from '../../lib/process/program.ts';
import { SIGNAL_SCOPES } from '../../lib/process/signal-routing.ts';
import {
  DEFAULT_POLICY,
  isUnlimited,
  MIN_AVAILABLE_MAX,
  PARALLELISM_SYNTAX,
  type Parallelism,
  parseParallelism,
  type RolloutPolicy,
} from '../../model/rollouts/policy.ts';
import type { ChangeAction, CommandConfigSettings } from '../config/command-config.ts';
import type { EnvironmentRules } from '../config/environment.ts';
import { Updater } from '../config/updater.ts';

const CONFIG_HELP_GROUP = 'Configuration:';
const ROLLOUT_HELP_GROUP = 'Rolling restarts:';
const CONFIG_TIMEOUT_MS = 30_000;

export interface ConfigFlags extends EnvironmentRules {
  config?: string[];
  secretKeyFile?: string;
  snapshot?: string;
  configTimeout?: number;
  onChange: ChangeAction;
  instance?: string;
  label?: Record<string, string>;
  allowEmpty?: boolean;
  allowDeletedPrefix?: boolean;
  maxParallel?: Parallelism;
  minAvailable?: number;
  minHealthy?: number;
  healthyDeadline?: number;
  rolloutGroup?: string;
  ignoreFailingRequests?: boolean;
}

/** `defaults` describes the default instance name and rollout group. */
export function addConfigFlags(command: Command, defaults: { instance: string; group: string }): Command {
  return command
    .optionsGroup(CONFIG_HELP_GROUP)
    .option(
      '--config <prefix...>',
      'pass the keys under these prefixes as environment variables (db/host becomes DB_HOST); later prefixes take precedence',
      toRepeatableParser(parsePrefix),
    )
    .option('--secret-key-file <file>', 'key file for decrypting secrets')
    .option(
      '--snapshot <file>',
      'save the configuration here, and start from it if the cluster is unavailable; secrets stay encrypted',
    )
    .option(
      '--config-timeout <time>',
      `how long to wait for the cluster at startup if there is no snapshot; 0 makes one attempt (default: ${formatDuration(CONFIG_TIMEOUT_MS)})`,
      parseDurationFlag,
    )
    .option(
      '--on-change <action>',
      'restart, ignore (also opts out of canaries), or a signal such as SIGHUP; a signal cannot change an environment, ' +
        'so new values apply only if the command exits, which restarts it',
      parseAction,
      'restart',
    )
    .option(
      '--instance <name>',
      `instance name for canaries and rollouts (default: ${defaults.instance})`,
      parseKeyPart,
    )
    .option('--label <key=value>', 'label for selecting canaries; repeatable', collectAttribute)
    .option('--env-prefix <text>', 'prefix for variable names, such as APP_', parseName)
    .option(
      '--allow-env <name>',
      'let a key set this protected variable, such as PATH or LD_PRELOAD; repeatable',
      toRepeatableParser(parseName),
    )
    .option('--keep-case', 'do not convert variable names to uppercase')
    .option('--allow-empty', 'accept a configuration without keys; implies --allow-deleted-prefix')
    .option(
      '--allow-deleted-prefix',
      'apply the deletion of all keys under a released prefix instead of keeping their last values',
    )
    .option('--allow-encrypted', 'pass encrypted values to a command that decrypts them itself')
    .option('--keep-credentials', 'let the command inherit the ETCDCTL_* credentials, but never ROSTER_TOKEN')
    .optionsGroup(ROLLOUT_HELP_GROUP)
    .option(
      '--max-parallel <count>',
      'how many instances restart at a time after the first has succeeded, as a number or a percentage; 100% restarts ' +
        'all at once (default: 25%, or 100% for a signal)',
      parseParallelismFlag,
    )
    .option(
      '--min-available <count>',
      'restart a serving instance only while this many others are serving (default: 1, or 0 for a lone instance)',
      createIntegerRangeParser(0, MIN_AVAILABLE_MAX),
    )
    .option(
      '--min-healthy <time>',
      `how long a restarted instance must be healthy before the next one restarts (default: ${formatDuration(DEFAULT_POLICY.minHealthyMs)})`,
      parseDurationFlag,
    )
    .option(
      '--healthy-deadline <time>',
      `halt the rollout if a restarted instance is not healthy within this time (default: ${formatDuration(DEFAULT_POLICY.healthyDeadlineMs)})`,
      parseDurationFlag,
    )
    .option(
      '--rollout-group <name>',
      `the instances that must not restart together (default: ${defaults.group})`,
      parseKeyPart,
    )
    .hook('preAction', requireConfig);
}

/** Only for a command that registers itself. */
export function ignoreFailingRequestsOption(): Option {
  return new Option(
    '--ignore-failing-requests',
    'do not halt a rollout when a load balancer finds that this instance fails real requests after its restart',
  ).helpGroup(ROLLOUT_HELP_GROUP);
}

export function killAfterOption(): Option {
  return new Option(
    '--kill-after <time>',
    `kill the command if it is still running this long after the stop signal (default: never, or ${STOP_TIMEOUT_MS / 1_000}s for a restart)`,
  ).argParser(parseDurationFlag);
}

export function stopSignalOption(): Option {
  return new Option(
    '--stop-signal <signal>',
    'send this signal instead of SIGTERM to restart or stop the command (default: SIGQUIT for nginx and php-fpm)',
  ).argParser((text) => parseSignal(text, 'a signal such as SIGQUIT'));
}

export function signalScopeOption(): Option {
  return new Option(
    '--signal-scope <scope>',
    "who receives signals other than stop signals: the program behind any shells, the command's own process, or its whole process group",
  )
    .choices(SIGNAL_SCOPES)
    .default('program');
}

interface UpdaterContext extends Pick<CommandConfigSettings, 'inherited' | 'fixed'> {
  readonly defaultInstance: string;
  readonly service?: string;
  readonly healthCheck?: string | undefined;
  readonly logName?: string;
  readonly log: Logger;
}

/** Returns undefined if `--config` is not set. `client` is undefined for a Redis registry. */
export async function openUpdater(
  client: KeyCalls | undefined,
  flags: ConfigFlags,
  { defaultInstance, service, healthCheck, logName, log, ...variables }: UpdaterContext,
): Promise<Updater | undefined> {
  const { config: prefixes, instance = defaultInstance, label: labels = {}, snapshot, secretKeyFile } = flags;
  if (prefixes === undefined) return undefined;
  if (client === undefined) throw new UsageError('--config requires a Roster or etcd cluster');
  // Loaded lazily to keep it out of the agent's startup path.
  const { CommandConfig } = await import('../config/command-config.ts');
  const options = {
    ...(flags.onChange !== 'ignore' && { instance, labels, ...(service !== undefined && { service }) }),
    ...(snapshot !== undefined && { snapshot }),
    ...(secretKeyFile !== undefined && { secretKeyFile }),
  };
  const policy = parseRolloutPolicy(flags);
  const startTimeoutMs = flags.configTimeout ?? CONFIG_TIMEOUT_MS;
  const registration = service !== undefined && { registeredId: defaultInstance };
  const settings = { ...flags, ...variables, ...registration, prefixes, startTimeoutMs, isPaced: policy !== undefined };
  const config = asUsageError(() => new CommandConfig(client, settings, options));
  if (policy === undefined) return new Updater(config, log);
  const { PacedUpdater } = await import('../config/paced-updater.ts');
  return new PacedUpdater(client, config, {
    instance,
    group: flags.rolloutGroup ?? service,
    policy: { ...policy, healthCheck },
    reportsDrains: service !== undefined,
    registration: service === undefined || flags.ignoreFailingRequests ? undefined : { service, id: defaultInstance },
    logName,
    log,
  });
}

/** Returns undefined if changes apply immediately, without a rollout. */
function parseRolloutPolicy({
  onChange,
  maxParallel,
  minAvailable,
  minHealthy,
  healthyDeadline,
}: ConfigFlags): RolloutPolicy | undefined {
  if (onChange === 'ignore' || (maxParallel === undefined ? onChange !== 'restart' : isUnlimited(maxParallel))) {
    if (minAvailable)
      throw new UsageError('--min-available requires rolling restarts; check --max-parallel and --on-change');
    return undefined;
  }
  if (healthyDeadline === 0) throw new UsageError('--healthy-deadline must be greater than 0');
  return {
    maxParallel: maxParallel ?? DEFAULT_POLICY.maxParallel,
    minAvailable,
    minHealthyMs: minHealthy ?? DEFAULT_POLICY.minHealthyMs,
    healthyDeadlineMs: healthyDeadline ?? DEFAULT_POLICY.healthyDeadlineMs,
  };
}

function parseParallelismFlag(text: string): Parallelism {
  const parallelism = parseParallelism(text);
  if (parallelism === undefined) throw new InvalidArgumentError(`Expected ${PARALLELISM_SYNTAX}.`);
  return parallelism;
}

function requireConfig(command: Command): void {
  if (command.getOptionValue('config') !== undefined) return;
  const given = command.options.find(
    (option) =>
      [CONFIG_HELP_GROUP, ROLLOUT_HELP_GROUP].includes(option.helpGroupHeading ?? '') &&
      command.getOptionValueSource(option.attributeName()) === 'cli',
  );
  if (given !== undefined) throw new UsageError(`${given.long} requires --config`);
}

/** Rejects the empty and root prefixes, so that an unset shell variable cannot select the whole store. */
function parsePrefix(text: string): string {
  if (text === '' || text === '/') throw new InvalidArgumentError('Expected a prefix such as /config/web/.');
  return text;
}

function parseName(text: string): string {
  if (/^[A-Za-z_]\w*$/.test(text)) return text;
  throw new InvalidArgumentError('Expected letters, digits and underscores, with no leading digit.');
}

function parseAction(text: string): ChangeAction {
  if (text === 'restart' || text === 'ignore') return text;
  return parseSignal(text, 'restart, ignore, or a signal such as SIGHUP');
}

function parseSignal(text: string, expected: string): NodeJS.Signals {
  const signal = text.toUpperCase().replace(/^(?:SIG)?/, 'SIG');
  if (Object.hasOwn(constants.signals, signal)) return signal as NodeJS.Signals;
  throw new InvalidArgumentError(`Expected ${expected}.`);
}
