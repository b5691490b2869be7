// The release version. It is a constant because built code cannot rely on finding package.json.
/** Must equal the version in package.json. */
export const VERSION = '0.3.0'
