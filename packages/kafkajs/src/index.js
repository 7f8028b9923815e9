// dd-trace instruments the class that this file exports.
module.exports = require('../dist/index.cjs').Kafka
