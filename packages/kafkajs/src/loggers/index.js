// Programs import the log levels from this path.
module.exports = { LEVELS: require('../../dist/index.cjs').logLevel }
