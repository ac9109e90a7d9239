"""End-to-end encrypted wallets on a Holdfast cluster. These calls block; `holdfast.aio` has the same for asyncio."""
