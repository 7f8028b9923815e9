'use strict'

try {
  module.exports = require('../../../dist/index.cjs')
} catch (error) {
  throw require('./unbuilt.cjs').explained(error)
}
