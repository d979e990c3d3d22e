/**
 * The decryption keys from `--secret-key-file`. If the file becomes unusable, the previously loaded keys stay in use.
 */
import { KEY_FILE_POLL_MS, readFileStamp, readSecretKeys } from '../../client/secrets/key-file.ts';
import { SecretKeys } from '../../client/secrets/secret-keys.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';

export class SecretKeyFile {
  readonly #file: string;
  readonly #log: Logger;
  #stamp: string;
  #keys: SecretKeys;
  #problem: string | undefined;
  #hasLoaded: boolean;
  #refreshing: Promise<void> | undefined;
  #onChange: (() => void) | undefined;

  private constructor(file: string, stamp: string, keys: SecretKeys, log: Logger) {
    this.#file = file;
    this.#stamp = stamp;
    this.#hasLoaded = stamp !== '';
    this.#keys = keys;
    this.#log = log;
  }

  /** Rejects if the file cannot be used. */
  static async read(file: string, log: Logger): Promise<SecretKeyFile> {
    const stamp = await readFileStamp(file);
    return new SecretKeyFile(file, stamp, await readSecretKeys(file), log);
  }

  /** Starts without keys if the file cannot be used. Every decryption then fails until it can. */
  static async readOrWait(file: string, log: Logger): Promise<SecretKeyFile> {
    const keyFile = new SecretKeyFile(file, '', SecretKeys.none(file), log);
    await keyFile.refresh();
    return keyFile;
  }

  get keys(): SecretKeys {
    return this.#keys;
  }

  /** Why the current file could not be loaded. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Calls `onChange` whenever the keys change. Returns a function that stops watching. */
  watch(onChange: () => void): () => void {
    this.#onChange = onChange;
    const timer = setInterval(() => void this.refresh(), KEY_FILE_POLL_MS);
    return () => {
      clearInterval(timer);
      this.#onChange = undefined;
    };
  }

  /** Rereads the file if it has changed. Never rejects. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#reload().finally(() => {
      this.#refreshing = undefined;
    });
    return this.#refreshing;
  }

  async #reload(): Promise<void> {
    const file = this.#file;
    const stamp = await readFileStamp(file);
    if (stamp === this.#stamp && this.#problem === undefined) return;
    this.#stamp = stamp;
    try {
      this.#keys = await readSecretKeys(file);
    } catch (error) {
      const effect = this.#hasLoaded ? 'still using the previous decryption keys' : 'serving the local certificates';
      const problem = `${toErrorMessage(error)}; ${effect}`;
      if (problem !== this.#problem) this.#log.error({ file }, problem);
      this.#problem = problem;
      return;
    }
    const hadProblem = this.#problem !== undefined;
    this.#problem = undefined;
    if (this.#hasLoaded || hadProblem) this.#log.info({ file, keys: this.#keys.names }, 'key file reloaded');
    this.#hasLoaded = true;
    this.#onChange?.();
  }
}
