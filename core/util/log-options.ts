/** Valid values for `--log-level` and `--log-format`, shared by all `roster` commands. */

export const LOG_LEVELS = ['panic', 'fatal', 'error', 'warn', 'info', 'debug'] as const;
export const LOG_FORMATS = ['json', 'console'] as const;

export type LogLevel = (typeof LOG_LEVELS)[number];
export type LogFormat = (typeof LOG_FORMATS)[number];
