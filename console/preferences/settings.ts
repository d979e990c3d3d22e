/** Preferences persisted in this browser. */

interface Setting {
  read(): string | undefined;
  write(value: string): void;
}

/** Degrades gracefully if the browser blocks local storage. */
export function createSetting(name: string): Setting {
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
        // The preference then lasts only until the page is reloaded.
      }
    },
  };
}
