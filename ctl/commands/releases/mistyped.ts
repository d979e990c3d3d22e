/** Detects likely typos: a configuration name that has no keys but closely resembles one that does. */
import { prefixRange } from '../../../client/kv/key.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { shellWord } from '../../../core/util/shell-words.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { shownKey } from '../../changes/change-text.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { folderOf } from '../../reading/children.ts';

interface Guess {
  readonly prefix: ByteString;
  readonly args: readonly string[];
}

/** Throws a CommandError if `text` looks like a typo for another configuration or one of its releases. */
export async function refuseMistyped(context: Context, text: string): Promise<void> {
  const guess = releaseWithoutSlash(text) ?? optionInPrefix(text) ?? withoutFirstSlash(text);
  if (guess !== undefined) await refuseIfEmpty(context, text, guess);
}

/** Like `rejectMistypedPrefix`, but checks only for the `/config/web@3` form. */
export async function refuseMistypedRelease(context: Context, text: string): Promise<void> {
  const guess = releaseWithoutSlash(text);
  if (guess !== undefined) await refuseIfEmpty(context, text, guess);
}

async function refuseIfEmpty(context: Context, text: string, guess: Guess): Promise<void> {
  const prefix = folderOf({ prefix: text, separator: '/' });
  // Ignore errors for the suggested prefix, which the user may not have permission to read.
  if ((await hasKeys(context, prefix)) || !(await hasKeys(context, guess.prefix).catch(() => false))) return;
  const failure = new CommandError(`no keys found under ${shownKey(prefix)}`, Exit.INVALID_INPUT);
  failure.hint = `did you mean ${guess.args.map(shellWord).join(' ')}?`;
  throw failure;
}

async function hasKeys(context: Context, prefix: ByteString): Promise<boolean> {
  const range = prefixRange(fromByteString(prefix));
  return (await context.client.range({ ...range, count_only: true }, context.call)).count > 0;
}

/** Handles a missing slash before the release number, as in `/config/web@3`. */
function releaseWithoutSlash(text: string): Guess | undefined {
  const [, name, release] = /^(.*[^/])@([1-9]\d{0,8})$/s.exec(text) ?? [];
  return name === undefined ? undefined : { prefix: textToByteString(`${name}/`), args: [`${name}/@${release}`] };
}

/** Handles an option joined to the prefix, as in `/config/web/port=9090`. */
function optionInPrefix(text: string): Guess | undefined {
  const at = text.lastIndexOf('/', text.indexOf('=')) + 1;
  if (!text.includes('=') || at === 0) return undefined;
  return { prefix: textToByteString(text.slice(0, at)), args: [text.slice(0, at), text.slice(at)] };
}

/** Handles a missing leading slash, as in `config/web/`. */
function withoutFirstSlash(text: string): Guess | undefined {
  return text.startsWith('/')
    ? undefined
    : { prefix: folderOf({ prefix: `/${text}`, separator: '/' }), args: [`/${text}`] };
}
