/** The type that a key with an empty value declares. */
export type TypeMarker = 'list' | 'map' | 'null';

/** Defines how keys map to the document that a schema describes. Supplied by the caller. */
export interface KeySyntax {
  parseKey(key: string, isValueEmpty: boolean): { names: string[]; marker: TypeMarker | undefined };
  isListIndex(name: string): boolean;
  /** Matches each encrypted part of a value, which cannot be validated. Must have the `g` flag. */
  readonly secret: RegExp;
}

export class SecretMatcher {
  readonly #secretPattern: RegExp;
  readonly #wholeSecretPattern: RegExp;
  readonly #stringOrSecretPattern: RegExp;

  constructor({ secret }: KeySyntax) {
    this.#secretPattern = secret;
    this.#wholeSecretPattern = new RegExp(`^(?:${secret.source})\\s*$`);
    this.#stringOrSecretPattern = new RegExp(`"(?:[^"\\\\]|\\\\.)*"|${secret.source}`, 'g');
  }

  isSecret(text: string): boolean {
    return this.#wholeSecretPattern.test(text);
  }

  hasSecret(text: string): boolean {
    return text.search(this.#secretPattern) >= 0;
  }

  replace(text: string, placeholder: string): string {
    return text.replace(this.#secretPattern, placeholder);
  }

  /** Quotes each secret that is not already inside a string, so that the JSON can be parsed. */
  quote(json: string): string {
    return json.replace(this.#stringOrSecretPattern, (found) => (found.startsWith('"') ? found : `"${found}"`));
  }
}
