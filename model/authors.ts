/** The names that Roster's own agents give with what they write. */

/** Whether `author` is the name of a registrator or a renderer, such as `registrator@host-1`. */
export const isAgent = (author: string): boolean => /^(?:registrator|confd)@/.test(author);
