# Releases, and the packages for other languages. See docs/internals/releasing.md.

LANGUAGES ?= python kotlin swift typescript
BINDINGS_PROFILE ?= release

.PHONY: bindings release release-tag release-tools release-program release-pack release-check release-draft reproduce

bindings: setup ## the packages for Python, Kotlin, Swift and TypeScript, in target/packages; LANGUAGES="python swift" for some
	$(if $(filter-out typescript,$(LANGUAGES)),cargo build --locked --profile $(BINDINGS_PROFILE) --package holdfast-ffi)
	for language in $(LANGUAGES); do \
	    bash client/bindings/build.sh $$language target/$(BINDINGS_PROFILE) target/packages/$$language; \
	done

# The program takes longest, so the other builds get the first chance to fail.
release: release-tag release-tools ## builds and checks program, archive, image, chart, wheel and npm package, in target/dist; TAG=vVERSION checks the tag
	rm -rf target/packages/python target/packages/typescript
	$(MAKE) bindings LANGUAGES="python typescript" BINDINGS_PROFILE=release
	$(MAKE) release-program
	$(MAKE) release-pack
	$(MAKE) release-check

release-tag:
	@bash xtask/release/tag.sh

release-tools:
	@bash xtask/tools.sh release

release-program: compilers ## only the reproducible program of the last commit and its SBOM, in target/dist
	@bash xtask/release.sh target/dist

release-pack: release-tools ## packs the program in target/dist and the packages in target/packages
	@PATH=$(TOOLS)/conda/bin:$$PATH bash xtask/release/pack.sh target/dist target/packages

release-check: release-tools ## installs each file of target/dist outside the checkout, and uses it once
	@PATH=$(TOOLS)/conda/bin:$$PATH bash xtask/release/check.sh target/dist

release-draft: release-tag ## uploads target/dist to GitHub as the draft of the release TAG; needs gh
	cd target/dist && sha256sum --check --strict SHA256SUMS
	gh release create "$${TAG:?name the tag}" --draft --verify-tag --title "Holdfast $${TAG#v}" --notes "See CHANGELOG.md." target/dist/*

reproduce: release ## builds the program and its SBOM a second time, and compares
	@bash xtask/release.sh target/dist-again
	cd target/dist && sha256sum --check ../dist-again/SHA256SUMS
