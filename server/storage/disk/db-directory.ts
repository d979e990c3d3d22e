/**
 * The database directory: `db`, or the directory named in `db.current` once a snapshot has been installed. Switching
 * directories is a single rename.
 */
import fs from 'node:fs';
import { basename, join } from 'node:path';
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { getErrorCode } from './disk-error.ts';

/** The initial directory, which needs no pointer file. */
const INITIAL_NAME = 'db';
const POINTER_FILE = 'db.current';
const POINTER_TEMP_FILE = `${POINTER_FILE}.tmp`;
const NAME_PATTERN = /^db(?:\.([1-9][0-9]{0,14}))?$/;

export class DbDirectory {
  readonly #parent: string;
  #currentName: string;
  /** The highest number used in a name, so that none is reused. */
  #highestSequence: number;

  /**
   * Finds the database in the `parent` directory, which must be locked, and removes leftovers from interrupted snapshot
   * installs. Throws a RosterError if the pointer file does not point to a database.
   */
  constructor(parent: string) {
    this.#parent = parent;
    const names = fs.readdirSync(parent);
    const databases = names.filter((name) => NAME_PATTERN.test(name));
    this.#currentName = this.#findCurrentName(databases);
    this.#highestSequence = Math.max(0, ...databases.map(parseSequenceNumber));
    if (names.includes(POINTER_TEMP_FILE)) fs.rmSync(join(parent, POINTER_TEMP_FILE));
    for (const name of databases) {
      if (name !== this.#currentName) fs.rmSync(join(parent, name), { recursive: true });
    }
  }

  /** The current database directory. In a new data directory, it does not exist yet. */
  get path(): string {
    return join(this.#parent, this.#currentName);
  }

  /** Returns an unused directory path for the next database. */
  allocatePath(): string {
    return join(this.#parent, `${INITIAL_NAME}.${++this.#highestSequence}`);
  }

  /**
   * Switches to the durable database at `path`, which must come from {@link allocatePath}. If this rejects, the next startup
   * may find either database.
   */
  async switchTo(path: string): Promise<void> {
    await syncDirectory(path);
    await syncDirectory(this.#parent);
    const temporary = join(this.#parent, POINTER_TEMP_FILE);
    const file = await fs.promises.open(temporary, 'w', 0o600);
    try {
      await file.writeFile(`${basename(path)}\n`);
      await file.sync();
    } finally {
      await file.close();
    }
    await fs.promises.rename(temporary, join(this.#parent, POINTER_FILE));
    await syncDirectory(this.#parent);
    this.#currentName = basename(path);
  }

  #findCurrentName(databases: readonly string[]): string {
    const pointer = join(this.#parent, POINTER_FILE);
    const name = readPointer(pointer);
    if (name === undefined) {
      if (databases.length === 0 || databases.includes(INITIAL_NAME)) return INITIAL_NAME;
      throw preconditionError(
        `${this.#parent} contains a database (${databases[0]}), but the file ${pointer} is missing`,
      );
    }
    if (!NAME_PATTERN.test(name))
      throw preconditionError(`${pointer} is damaged: it must contain the name of the database directory`);
    if (databases.includes(name)) return name;
    throw preconditionError(`the database ${join(this.#parent, name)}, referenced by ${pointer}, is missing`);
  }
}

function parseSequenceNumber(name: string): number {
  return Number(NAME_PATTERN.exec(name)?.[1] ?? 0);
}

function readPointer(path: string): string | undefined {
  try {
    return fs.readFileSync(path, 'utf8').replace(/\n$/, '');
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT') return undefined;
    throw error;
  }
}

async function syncDirectory(path: string): Promise<void> {
  const handle = await fs.promises.open(path, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

function preconditionError(message: string): RosterError {
  return new RosterError('Other', GrpcStatus.FAILED_PRECONDITION, message);
}
