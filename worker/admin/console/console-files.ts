// The console's page and the files that it loads, as text. console/build.ts writes them, serve-console.ts reads them.

export interface ConsoleFiles {
  /** Changes whenever one of the files changes. */
  readonly version: string;
  readonly page: string;
  readonly script: string;
  readonly style: string;
  readonly icon: string;
}
