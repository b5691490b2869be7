// The release version. It is a constant because built code cannot rely on finding package.json.
/** Must equal the version in package.json. Between releases it is the next one with `-dev`. */
export const VERSION = '0.5.0'

/** The feature that gates formats. A broker that lists it in ApiVersions serves our own APIs. */
export const STRATALOG_FEATURE = 'stratalog.version'
