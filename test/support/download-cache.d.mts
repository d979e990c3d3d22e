export const DOWNLOADS: Readonly<Record<'npm' | 'imageCache' | 'buildCache' | 'debianRoot' | 'exampleRoot', string>>;
