// `Kafka` is loaded through src/index.js, because dd-trace replaces the export of that file. Node finds the names for `import` in the spread.
const Kafka = require('./src/index.js')

module.exports = { ...require('./dist/index.cjs'), Kafka }
