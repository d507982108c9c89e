// Builds before each run of `mocha --watch`. Creating the reporter is the only step that mocha
// repeats once per run, before its workers load any file.
const { reporters } = require('mocha')
const { build } = require('./mocha-typescript.cjs')

module.exports = class BuildingReporter extends reporters.Spec {
  constructor(runner, options) {
    super(runner, options)
    build()
  }
}
