/** Choices that this browser remembers. */

export interface Setting {
  read(): string | undefined;
  write(value: string): void;
}

/** Does without storage where the browser forbids it. */
export function setting(name: string): Setting {
  const key = `roster-${name}`;
  return {
    read() {
      try {
        return localStorage.getItem(key) ?? undefined;
      } catch {
        return undefined;
      }
    },
    write(value) {
      try {
        localStorage.setItem(key, value);
      } catch {
        // The choice lasts as long as the page.
      }
    },
  };
}
