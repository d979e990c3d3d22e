/**
 * The patterns by which the proxies reject a request's path. They write a backslash as `\x5c`, which no proxy needs quoted.
 *
 * Applications normalize paths in their own ways: Express ignores case, Tomcat removes `;parameters`, and IIS reads `\` as
 * `/`. A request is therefore rejected if such a reading puts it under a protected path, unless it is spelled like that path.
 */

const PARAMETERS = String.raw`(?:;[^/\x5c]*)?`;
const SEPARATOR = String.raw`(/|\x5c|%2f|%5c)`;

/** Matches a `.` or `..` segment in a raw path, also if percent-encoded. Each proxy ends the expression differently. */
export const DOT_SEGMENT = '(/|%2f)([.]|%2e)([.]|%2e)?';

/**
 * Matches a raw path whose reading depends on more than a guard can check, ignoring case: one with a disguised dot segment,
 * a separator within parameters, or a fragment.
 */
export const UNREADABLE_PATH = String.raw`(${SEPARATOR}([.]|%2e)([.]|%2e)?(${SEPARATOR}|;|%3b|[?]|$)|(;|%3b)[^/?]*(\x5c|%2f|%5c)|\x23)`;

/**
 * Matches the start of a decoded path that can be read as the one that `pattern` matches, if case is ignored. `end` is the
 * engine's anchor for the end of the text.
 */
export const loosenPattern = (pattern: string, end: string): string =>
  String.raw`${pattern.replaceAll('/', String.raw`(?:${PARAMETERS}[/\x5c])+`)}(?:[/\x5c;]|${end})`;
