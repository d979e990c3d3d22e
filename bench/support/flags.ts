/** Parses flag values. Errors name the flag. */

export function parseNames<Name extends string>(
  flag: string,
  list: string | undefined,
  known: readonly Name[],
): Name[] {
  const names = list === undefined ? [...known] : ([...new Set(list.split(','))] as Name[]);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`unknown name "${unknown}" in ${flag}; choose from ${known.join(', ')}`);
  return names;
}

export function parseCount(flag: string, text: string): number {
  if (!/^[1-9]\d{0,4}$/.test(text)) throw new Error(`${flag} must be an integer from 1 to 99999, not "${text}"`);
  return Number(text);
}
