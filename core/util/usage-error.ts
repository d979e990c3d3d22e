/**
 * Invalid input that the user must correct: a flag, an environment variable or a configuration file. The message
 * explains what is wrong, why, and what is expected. The process exits with code 2.
 */
export class UsageError extends Error {
  override name = 'UsageError';
}
