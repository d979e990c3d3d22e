export const DOWNLOADS: Readonly<
  Record<'npm' | 'imageCache' | 'buildCache' | 'releasedPackages' | 'debianRoot' | 'exampleRoot', string>
>;
