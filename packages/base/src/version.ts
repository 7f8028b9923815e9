/** The version of Ottla, as in package.json. */
export const VERSION = '0.8.0-dev'
