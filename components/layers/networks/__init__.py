"""U-Nets and hourglasses that several components share."""
