/** Converts a callback-style call, as used by core's interfaces, to a promise. */
export function fromCallback<T = void>(begin: (done: (error?: Error, result?: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    begin((error, result) => (error === undefined ? resolve(result as T) : reject(error)));
  });
}
